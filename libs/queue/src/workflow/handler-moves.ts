import { clearTimeout, setTimeout } from '../real-timers.js';
import type { ContextPort } from './context-port.js';

export interface Move {
  /** Present if the handler has thrown. */
  readonly thrown?: unknown;
}

/** A handler moves when it makes a durable call, returns or throws. Between two moves, orchd cannot tell whether it is blocked or busy. */
export class HandlerMoves {
  count = 0;
  #onMove: ((move: Move) => void) | undefined;

  constructor(private readonly port: ContextPort) {}

  note(thrown?: unknown): void {
    this.count++;
    this.#onMove?.({ thrown });
  }

  /** Resolves with the next move, or with null after this time. An interruption of the delivery counts as a move. */
  next(ms: number): Promise<Move | null> {
    const { signal } = this.port.signals;
    return new Promise((resolve) => {
      const finish = (move: Move | null): void => {
        clearTimeout(timer);
        signal.removeEventListener('abort', onAbort);
        this.#onMove = undefined;
        resolve(move);
      };
      const onAbort = (): void => finish({ thrown: signal.reason });
      // This is a real timer, because the clock of a test queue does not move while a handler runs.
      const timer = setTimeout(() => finish(null), signal.aborted ? 0 : ms);
      signal.addEventListener('abort', onAbort);
      this.#onMove = finish;
    });
  }
}
