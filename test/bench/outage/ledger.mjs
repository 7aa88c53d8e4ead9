import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const POLL_MS = 250;

/** A file outside the storage, in which the handlers of all processes record when they start and finish. */
export class Ledger {
  constructor(file) {
    this.file = file;
    appendFileSync(file, '');
  }

  /** The handler of every job. It runs until `letJobsFinish` has been called, or throws when `signal` fires. */
  async run(id, signal) {
    this.#record('start', id);
    while (!existsSync(`${this.file}.finish`)) await sleep(POLL_MS, undefined, { signal });
    this.#record('finish', id);
  }

  letJobsFinish() {
    writeFileSync(`${this.file}.finish`, '');
  }

  /** Returns the `{ id, at }` of each `start` or each `finish`, oldest first. */
  read(kind) {
    return this.#entries().filter((entry) => entry.kind === kind);
  }

  /** Counts the runs that repeated finished work. The repeat of an interrupted run does not count. */
  countStartsAfterFinish() {
    const finished = new Set();
    let count = 0;
    for (const { kind, id } of this.#entries()) {
      if (kind === 'finish') finished.add(id);
      else if (finished.has(id)) count++;
    }
    return count;
  }

  /** Resolves with whether `count` runs have started within the time limit. */
  async waitForStarts(count, withinMs) {
    const deadline = performance.now() + withinMs;
    while (this.read('start').length < count) {
      if (performance.now() > deadline) return false;
      await sleep(POLL_MS);
    }
    return true;
  }

  #entries() {
    const lines = readFileSync(this.file, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line));
  }

  #record(kind, id) {
    appendFileSync(this.file, `${JSON.stringify({ kind, id, at: Date.now() })}\n`);
  }
}
