import { setTimeout as sleep } from 'node:timers/promises';
import { startChild } from '../lib/processes.mjs';
import { LIBRARIES } from '../ordinary/libraries.mjs';

export const WORKERS = 16;
/** Further members share these processes, because 30 runtimes would take the CPU from the server. */
export const MAX_PROCESSES = 4;
const POLL_MS = 100;
const TURN_LIMIT_MS = 120_000;

/** Returns the milliseconds of a clock that all processes of the machine share. */
export const now = () => Number(process.hrtime.bigint()) / 1e6;

/** The worker processes of one library on an empty storage, and a producer in this process. */
export class Fleet {
  #children = [];

  async start({ name, library, options }, server, size) {
    this.server = server;
    this.settings = await server.allot();
    this.producer = await LIBRARIES[library](this.settings, options);
    this.#children = Array.from({ length: Math.min(size, MAX_PROCESSES) }, () => startChild(name, 'fleet-child.mjs'));
    await this.ask('load', { library, settings: this.settings, options });
    const membersOf = (i) => [...Array(size).keys()].filter((member) => member % MAX_PROCESSES === i);
    await Promise.all(this.#children.map((child, i) => child.ask('work', membersOf(i))));
  }

  async ask(command, argument) {
    return (await Promise.all(this.#children.map((child) => child.ask(command, argument)))).flat();
  }

  /**
   * Waits until this many jobs of the turn have `started` or `finished`. Resolves with the time at which the last handler returned, which the
   * workers record, so that polling adds nothing to it.
   */
  async until(state, jobs) {
    const deadline = now() + TURN_LIMIT_MS;
    for (;;) {
      await sleep(POLL_MS);
      const progress = await this.ask('progress');
      const count = progress.reduce((sum, counts) => sum + counts[state], 0);
      if (count === jobs) return Math.max(...progress.map(({ finishedAt }) => finishedAt));
      if (count > jobs || now() > deadline) throw new Error(`${count} jobs have ${state}, but ${jobs} were expected`);
    }
  }

  async stop() {
    await Promise.all([this.producer?.close(), ...this.#children.map((child) => child.stop())]);
  }
}
