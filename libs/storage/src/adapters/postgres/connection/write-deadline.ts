import { realClock } from '../../../runtime/real-time.js';
import { sqlState } from './server-errors.js';
import { SERVER } from './session.sql.js';
import { NOW } from './statement.sql.js';

/** What every pooled write returns about its server. */
export interface ServerReading {
  /** The server's start time, which changes with a restart or a failover. */
  readonly server: number;
  readonly now: number;
}

const MAX_LIMIT_MS = 1000;
/** The clocks of the client and the server drift apart. */
const MAX_READING_AGE_MS = 30_000;
const INVALID_TEXT = '22P02';
/** SQL can raise an error without a function only by failing, so this text appears in the server's log as an invalid integer. */
const MISSED = 'orchd rolls back a write that missed its deadline';

/**
 * A pooler forwards a queued request even after its client has given up. A deadline on the server's clock makes such a write roll itself back,
 * so that it can be sent together with its `COMMIT`. Otherwise, every job would cost a second round trip (ADR 0067).
 */
export class WriteDeadline {
  readonly #limitMs: number;
  #last: (ServerReading & { readonly arrivedMs: number }) | null = null;

  constructor(responseTimeoutMs: number) {
    this.#limitMs = Math.min(MAX_LIMIT_MS, responseTimeoutMs / 2);
  }

  /** Returns a statement that fails unless it runs soon and on the same server, or null if the server's time is not known well enough. */
  check(): string | null {
    if (this.#last === null) return null;
    const { server, now, arrivedMs } = this.#last;
    const ageMs = realClock.monoMs() - arrivedMs;
    if (ageMs > MAX_READING_AGE_MS) return null;
    // Every delay of the reading makes this estimate earlier. The lower bound notices a clock that was set back.
    const isInTime = `abs(${NOW} - ${Math.floor(now + ageMs)}) <= ${this.#limitMs} AND ${SERVER} = ${server}`;
    return `SELECT (CASE WHEN ${isInTime} THEN '0' ELSE '${MISSED}' END)::int`;
  }

  /** Call this before sending a pooled write, and the returned function when its reply has arrived. */
  startReading(): (reading: ServerReading) => void {
    const sentMs = realClock.monoMs();
    return ({ server, now }) => {
      const arrivedMs = realClock.monoMs();
      // After a slow reply, the next write would probably miss its deadline.
      this.#last = arrivedMs - sentMs > this.#limitMs / 2 ? null : { server, now, arrivedMs };
    };
  }

  forget(): void {
    this.#last = null;
  }
}

export function missedDeadline(error: unknown): boolean {
  return sqlState(error) === INVALID_TEXT && (error as Error).message.includes(MISSED);
}
