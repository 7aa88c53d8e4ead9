import { abandon } from '../lua/fence.lua.js';
import type { ScriptRunner } from '../lua/script.js';

/**
 * A request that has timed out can still reach Redis, after the requests of the next connection. Pauses and debounces would then undo newer
 * calls, so they carry the stamp of their connection, and Redis ignores them once it has been replaced. Resetting the socket instead would
 * also lose the late enqueues, which are not resent.
 */
export class ConnectionFence {
  #number = 1;
  #isUsed = false;

  constructor(private readonly processId: string) {}

  /** Identifies the current connection. The script that carries the stamp must be sent at once. */
  readonly stamp = (): string => {
    this.#isUsed = true;
    return `${this.processId} ${this.#number}`;
  };

  /** Call this on each new connection before it is used. */
  async advance(connection: ScriptRunner): Promise<void> {
    if (!this.#isUsed) return;
    await connection.run(abandon, [this.stamp()]);
    this.#number++;
    this.#isUsed = false;
  }
}
