import { COMPOSED_FORMAT_VERSION, FORMAT_VERSION, LATEST_FORMAT_VERSION } from '../schema/format.js';
import { script } from './script.js';
import { CLOCK, NAMES } from './prelude.lua.js';

const REPLY_WITH_STATUS = `
local was_empty = redis.call('HSETNX', FORMAT, 'version', '${FORMAT_VERSION}')
local last = redis.call('XREVRANGE', CONTROL, '+', '-', 'COUNT', 1)
local status = redis.call('HMGET', FORMAT, 'version', 'audited', 'migrated')
return { status[1], was_empty, last[1] and last[1][1] or '0-0', status[2] and 1 or 0, status[3] }
`;

/**
 * Prepares the namespace for a new connection. It also runs on a full Redis, so that a process can start and work off the jobs.
 *
 * - Reads: `fmt`, `ctl`, `lease`.
 * - Writes: the version in `fmt` if it is missing, and `lease` if the clock was set back.
 * - Reply: the format version, 1 if the version was missing, the last entry of `ctl`, 0 if an index repair is due, and the marker of a
 *   migration.
 */
export const handshake = script(
  'handshake',
  'drain',
  [NAMES, CLOCK],
  `
-- A probe in the future means that the clock was set back while no process was running. Cap every lease at the longest lease duration.
local format = redis.call('HMGET', FORMAT, 'probed', 'lease')
local probed_at, longest_lease_ms = tonumber(format[1] or 0), format[2]
if longest_lease_ms and probed_at > now + 2000 then
  local latest = int(now + longest_lease_ms)
  for _, id in ipairs(redis.call('ZRANGEBYSCORE', LEASES, '(' .. latest, '+inf')) do redis.call('ZADD', LEASES, latest, id) end
end
${REPLY_WITH_STATUS}`,
);

/**
 * Makes a small write that Redis rejects whenever it would reject an enqueue.
 *
 * - Reads: `fmt`, `ctl`.
 * - Writes: `fmt`.
 * - Reply: the same as `handshake`.
 */
export const probe = script(
  'probe',
  'write',
  [NAMES, CLOCK],
  `
local format = redis.call('HMGET', FORMAT, 'version', 'probed', 'probed5', 'counting')
-- Versions before 0.5.0 stored neither "counting" nor the counters.
if format[2] and format[2] ~= format[4] then redis.call('HSET', FORMAT, 'uncounted', format[2]) end
local version = tonumber(format[1]) or 0
if version >= ${COMPOSED_FORMAT_VERSION} and version <= ${LATEST_FORMAT_VERSION} then
  -- Versions before 0.3.0 stored only "probed", and may have changed jobs without updating their groups or parents.
  if (format[2] or '') ~= format[3] then redis.call('HDEL', FORMAT, 'audited') end
  redis.call('HSET', FORMAT, 'probed5', NOW)
end
redis.call('HSET', FORMAT, 'probed', NOW, 'counting', NOW)
${REPLY_WITH_STATUS}`,
);

/**
 * Makes the XREAD of every process return. It replaces CLIENT UNBLOCK on servers that deny that command.
 *
 * - Writes: `ctl`.
 */
export const interruptReads = script('interrupt-reads', 'drain', [NAMES, CLOCK], `notify('wake', '')`);
