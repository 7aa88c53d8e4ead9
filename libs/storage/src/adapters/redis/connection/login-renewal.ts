import { isDate } from 'node:util/types';
import { MAX_TIMER_MS } from '../../../contract/index.js';
import { inCleanContext } from '../../../runtime/clean-context.js';
import { realClock, sleep } from '../../../runtime/real-time.js';
import type { ExpiringCredentials, LoginSource } from '../../../login/login-source.js';
import type { Connection } from './connection.js';
import { isRejectedLogin } from './connector.js';

/** Runs `logIn` at a moment when the connection accepts AUTH. */
export type AroundLogin = (connection: Connection, logIn: () => Promise<void>) => Promise<void>;

const ISO_TIMESTAMP = /^\d{4}-\d\d-\d\dT/;

/** Logs in again on open connections before their login expires. All connections of a storage share one instance. */
export class LoginRenewal {
  /** The warnings since the last renewal. Every connection meets the same problem repeatedly, and it is logged once. */
  readonly #reported = new Set<string>();

  constructor(
    private readonly logins: LoginSource | undefined,
    private readonly warn?: (message: string, details: object) => void,
  ) {}

  /** Renews the login until the connection is closed. Does nothing if the login has no `expiresAt`. */
  watch(connection: Connection, around: AroundLogin = (_, logIn) => logIn()): void {
    if (!hasExpiry(connection.credentials)) return;
    const closed = new AbortController();
    void connection.ended.then(() => closed.abort());
    void inCleanContext(() => this.#keepLoggedIn(connection, around, closed.signal));
  }

  async #keepLoggedIn(connection: Connection, around: AroundLogin, signal: AbortSignal): Promise<void> {
    let current = connection.credentials!;
    const adopt = async (next = current): Promise<void> => {
      if (next.user !== current.user || next.password !== current.password) {
        await around(connection, () => connection.logIn(next));
        this.#reported.clear();
      }
      current = next;
    };
    while (hasExpiry(current) && connection.isUsable) {
      const expiresAt = toTimestamp(current.expiresAt);
      // This is only a warning, because a function may pass on an object that has such a field for its own purposes.
      if (expiresAt === null)
        return this.#report('credentials: expiresAt is ignored, because it is not a number, a Date or an ISO 8601 string');
      const leftMs = expiresAt - realClock.wallMs();
      if (leftMs <= 0)
        this.#report('credentials: expiresAt is in the past, so the login to Redis has expired or the value is not in milliseconds');
      try {
        await sleep(Math.min(pauseMs(leftMs), MAX_TIMER_MS), undefined, { ref: false, signal });
        await this.logins?.logIn({ connect: adopt, isRejectedLogin, signal });
      } catch (error) {
        if (connection.isUsable) this.#report('cannot renew the login to Redis', { reason: (error as Error).message });
      }
    }
  }

  #report(message: string, details: object = {}): void {
    if (this.#reported.has(message)) return;
    this.#reported.add(message);
    this.warn?.(message, details);
  }
}

/**
 * The source may return its cached token until shortly before that expires, so it is asked more often as the expiry approaches. A token
 * that it replaces five minutes early is in use with three minutes to spare, as Azure recommends. After the expiry, the pauses grow again.
 */
function pauseMs(leftMs: number): number {
  return Math.max(Math.abs(leftMs) / 4, leftMs > 0 ? 50 : 1000);
}

function hasExpiry(credentials: ExpiringCredentials | undefined): boolean {
  return (credentials?.expiresAt ?? null) !== null;
}

function toTimestamp(value: unknown): number | null {
  const ms = isDate(value) || (typeof value === 'string' && ISO_TIMESTAMP.test(value)) ? new Date(value).getTime() : value;
  return typeof ms === 'number' && !Number.isNaN(ms) ? ms : null;
}
