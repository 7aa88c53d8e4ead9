import { setTimeout as sleep } from 'node:timers/promises';
import { startChild } from '../lib/processes.mjs';
import { LIBRARIES } from '../ordinary/libraries.mjs';
import { countCommands } from './redis-commands.mjs';

export const WORKERS = 16;
/** Further members share these processes, because 30 runtimes would take the CPU from the server. */
export const MAX_PROCESSES = 4;
const POLL_MS = 100;
const TURN_LIMIT_MS = 120_000;

/** Returns the milliseconds of a clock that all processes of the machine share. */
export const now = () => Number(process.hrtime.bigint()) / 1e6;

/** BullMQ numbers the jobs of each queue separately. */
export const keyOf = ({ queueName = '', id }) => `${queueName}:${id}`;

/** The worker processes of one library on an empty storage, and a producer in this process. */
export class Fleet {
  #children = [];
  #commands;

  async start({ name, library, options: own }, server, size, { metersServer, queues }) {
    const options = { ...own, queues };
    this.server = server;
    this.settings = await server.allot();
    // Counting takes CPU time in the clients, so the parts that only measure time do without it.
    const countedPort = metersServer && this.settings.redisUrl && Number(new URL(this.settings.redisUrl).port);
    if (countedPort) this.#commands = countCommands(countedPort);
    this.producer = await LIBRARIES[library](this.settings, options);
    this.#children = Array.from({ length: Math.min(size, MAX_PROCESSES) }, () => startChild(name, 'fleet-child.mjs'));
    await this.ask('load', { library, settings: this.settings, options, countedPort });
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

  /** Resolves with the number of commands that the producer and all members have sent. */
  async redisCommands() {
    return (await this.ask('redisCommands')).reduce((sum, sent) => sum + sent, this.#commands.read());
  }

  async stop() {
    this.#commands?.stop();
    await Promise.all([this.producer?.close(), ...this.#children.map((child) => child.stop())]);
  }
}
