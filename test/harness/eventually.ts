import { setTimeout } from 'node:timers/promises';

const FIRST_POLL_MS = 5;
/** Polling slows down to this interval, so that a long wait leaves the CPU to the service under test. */
const MAX_POLL_MS = 50;
/** This limit catches a condition that never holds. It is below Jest's timeout, whose error would not describe the condition. */
const LIMIT_MS = process.env.CI === 'true' ? 150_000 : 50_000;

type Truthy<T> = Exclude<T, false | null | undefined>;

/** Polls until `ask` returns a truthy value, and resolves with that value. Rejects if `ask` throws or the limit passes. */
export async function eventually<T>(what: string, ask: () => Promise<T> | T, limitMs = LIMIT_MS): Promise<Truthy<T>> {
  const deadline = performance.now() + limitMs;
  for (let pollMs = FIRST_POLL_MS; ; pollMs = Math.min(MAX_POLL_MS, pollMs + 1)) {
    const answer = await ask();
    if (answer) return answer as Truthy<T>;
    if (performance.now() > deadline) throw new Error(`timed out after ${limitMs} ms waiting for: ${what}`);
    await setTimeout(pollMs);
  }
}
