import { CLOCK, NAMESPACE } from './prelude.lua.js';
import { script } from './script.js';

/** TCP stops retransmitting within minutes, but a proxy may hold a request for longer. */
const KEEP_MS = 24 * 3_600_000;

/** Returns a Lua condition that is true if the connection with the given stamp has been replaced. */
export function isAbandoned(stamp: string): string {
  return `redis.call('ZSCORE', NS .. 'abandoned', ${stamp})`;
}

/**
 * Records that a connection has been replaced.
 *
 * - Arguments: the stamp of that connection.
 * - Writes: `abandoned`.
 */
export const abandon = script(
  'abandon',
  'drain',
  [NAMESPACE, CLOCK],
  `
redis.call('ZREMRANGEBYSCORE', NS .. 'abandoned', '-inf', int(now - ${KEEP_MS}))
redis.call('ZADD', NS .. 'abandoned', NOW, ARGV[1])
`,
);
