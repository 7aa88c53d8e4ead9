import { LIMITS } from '../../../contract/index.js';
import { script } from '../lua/script.js';
import { RAISE_FORMAT } from '../lua/composition.lua.js';
import { isAbandoned } from '../lua/fence.lua.js';
import { CLOCK, NAMES } from '../lua/prelude.lua.js';

/** Returns when the pause of a queue in `paused` expires, or nil if it lasts until the queue is resumed (R31). */
export const PAUSE_EXPIRY = `
local function pause_expiry(queue) return tonumber(redis.call('HGET', NS .. 'paused-until', queue)) end
`;

/**
 * Pauses or resumes a queue. It also deletes expired pauses, which have no effect until then.
 *
 * - Arguments: the queue, the action (`pause`, `resume` or the duration of a timed pause), and the stamp of the connection.
 * - Reads: `abandoned`, `paused`, `paused-until`.
 * - Writes: `paused`, which is replaced if it is not a set, `paused-until` and `ctl`.
 * - Reply: 1, or 0 if too many queues are paused.
 */
export const pause = script(
  'pause',
  'drain',
  [NAMES, CLOCK, RAISE_FORMAT, PAUSE_EXPIRY],
  `
if ${isAbandoned('ARGV[3]')} then return end
local queue, action, EXPIRIES = ARGV[1], ARGV[2], NS .. 'paused-until'
local key_type = redis.call('TYPE', PAUSED).ok
if key_type ~= 'set' and key_type ~= 'none' then redis.call('DEL', PAUSED) end

local function resume(name)
  redis.call('SREM', PAUSED, name)
  redis.call('HDEL', EXPIRIES, name)
end

for _, name in ipairs(redis.call('HKEYS', EXPIRIES)) do
  if pause_expiry(name) <= now then resume(name) end
end

if action == 'resume' then
  resume(queue)
  -- Waiting claims are notified even if the queue was not in the set, because the set may have been deleted.
  notify('lane', queue)
  return 1
end

local was_paused = redis.call('SISMEMBER', PAUSED, queue) == 1
if not was_paused and redis.call('SCARD', PAUSED) >= ${LIMITS.pausedQueues} then return 0 end
redis.call('SADD', PAUSED, queue)
if action == 'pause' then
  redis.call('HDEL', EXPIRIES, queue)
elseif not was_paused or (pause_expiry(queue) or math.huge) < now + action then
  raise_format()
  redis.call('HSET', EXPIRIES, queue, int(now + action))
end
return 1
`,
);

/**
 * Checks whether one queue is paused.
 *
 * - Arguments: the queue.
 * - Reads: `paused`, `paused-until`.
 * - Reply: 1 or 0.
 */
export const isPaused = script(
  'isPaused',
  'read',
  [NAMES, CLOCK, PAUSE_EXPIRY],
  `
return redis.pcall('SISMEMBER', PAUSED, ARGV[1]) == 1 and (pause_expiry(ARGV[1]) or math.huge) > now and 1 or 0
`,
);
