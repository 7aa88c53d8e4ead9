import { setTimeout } from 'node:timers/promises';
import { eventually } from './eventually.js';
import { call } from './http-call.js';

const EVERY_MS = 100;

/** Polls a health endpoint ten times a second. */
export class Probe {
  /** The status of every response, in order. */
  readonly statuses: number[] = [];
  #stopped = false;
  readonly #ended: Promise<void>;

  constructor(
    private readonly port: number,
    private readonly path: '/readyz' | '/healthz',
  ) {
    this.#ended = this.#run();
  }

  /** Resolves when a request sent after this call has received its response. */
  async answers(): Promise<void> {
    const inFlight = this.statuses.length + 1;
    await eventually(`${this.path} answers`, () => this.statuses.length > inFlight);
  }

  /** Resolves when the last response has arrived. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#ended;
  }

  async #run(): Promise<void> {
    while (!this.#stopped) {
      try {
        const { status } = await call(this.port, 'GET', this.path);
        this.statuses.push(status);
      } catch {
        return; // The process has exited.
      }
      await setTimeout(EVERY_MS);
    }
  }
}
