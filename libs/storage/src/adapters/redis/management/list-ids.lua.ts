import { NAMES } from '../lua/prelude.lua.js';
import { script } from '../lua/script.js';
import { COUNTERS } from './count.lua.js';
import { COUNT_ENTRIES } from './read.lua.js';

/**
 * Returns the ids that can match a state and a queue if there are few, so that ten jobs among a million are found without a scan. The
 * caller filters the jobs. It also sorts the ids, because Lua compares strings by the server's locale.
 *
 * - Arguments: the state and the queue (empty for any), and the maximum number of ids.
 * - Reads: `counts`, `fmt`, the sorted sets of the states, `lanes` and the streams.
 * - Reply: the ids, or nil if there are too many.
 */
export const candidateIds = script(
  'candidate-ids',
  'read',
  [NAMES, COUNT_ENTRIES, COUNTERS],
  `
local state, queue, max_ids = ARGV[1], ARGV[2], tonumber(ARGV[3])
if state == 'active' and redis.call('ZCARD', LEASES) <= max_ids then return redis.call('ZRANGE', LEASES, 0, -1) end

local sets, streams, size = {}, {}, 0
if state == '' or state == 'ready' or state == 'active' then
  local lanes = lanes_of(queue)
  for at = 1, #lanes, 2 do
    for priority in string.gmatch(lanes[at + 1], '%d') do
      streams[#streams + 1] = STREAM .. lanes[at] .. ':' .. priority
      size = size + redis.call('XLEN', streams[#streams])
      if size > max_ids then return false end
    end
  end
end

-- All queues share the sets of the other states. A set is skipped if the counters show that it has no job of this queue.
local counters = queue ~= '' and state ~= 'ready' and state ~= 'active' and trusted_counters()
for _, name in ipairs(STATES) do
  if (state == '' or state == name) and (not counters or counters[name] or counters[name .. ' ' .. queue]) then
    sets[#sets + 1], size = NS .. name, size + redis.call('ZCARD', NS .. name)
  end
end
if size > max_ids then return false end

local ids = {}
for _, key in ipairs(streams) do
  for _, entry in ipairs(redis.call('XRANGE', key, '-', '+')) do ids[#ids + 1] = entry[2][2] end
end
for _, key in ipairs(sets) do
  for _, id in ipairs(redis.call('ZRANGE', key, 0, -1)) do ids[#ids + 1] = id end
end
return ids
`,
);
