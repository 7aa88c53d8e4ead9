import { LIMITS } from '../../../contract/index.js';
import { script } from '../lua/script.js';
import { RAISE_FORMAT } from '../lua/composition.lua.js';
import { NAMES, SLICES, REJECT_MIGRATED } from '../lua/prelude.lua.js';

/** How many names one call examines. Up to this many due schedules are listed at once. */
const NAMES_STEP = 2000;

/** The index of names belongs to format 5, and exists only once there are more schedules than format 4 allows. */
const SCHEDULE_KEYS = `
local SCHEDULES, DUE, SCHEDULE_NAMES = NS .. 'schedules', NS .. 'schedules-due', NS .. 'schedule-names'

local function is_indexed() return redis.call('ZCARD', SCHEDULE_NAMES) == redis.call('HLEN', SCHEDULES) end
`;

/**
 * Performs one step of a listing of the names of schedules. If there are few names, it returns all of them, unsorted.
 *
 * - Arguments: the time by which the schedules are due (empty for all schedules), and the name to continue after.
 * - Reads: `schedules`, `schedules-due`, `schedule-names`.
 * - Reply: the names, and the name to continue after (empty at the end).
 */
export const scheduleNames = script(
  'schedule-names',
  'read',
  [NAMES, SCHEDULE_KEYS],
  `
local due_by, after = tonumber(ARGV[1]), ARGV[2]
if due_by and (redis.call('ZCOUNT', DUE, '-inf', ARGV[1]) <= ${NAMES_STEP} or not is_indexed()) then
  return { redis.call('ZRANGEBYSCORE', DUE, '-inf', ARGV[1]), '' }
end
if not is_indexed() then return { redis.call('HKEYS', SCHEDULES), '' } end

local names, found = redis.call('ZRANGEBYLEX', SCHEDULE_NAMES, '(' .. after, '+', 'LIMIT', 0, ${NAMES_STEP}), {}
for first = 1, #names, 500 do
  local last = math.min(first + 499, #names)
  local due_times = due_by and redis.call('ZMSCORE', DUE, unpack(names, first, last))
  for at = first, last do
    local due = due_by and tonumber(due_times[at - first + 1])
    if not due_by or due and due <= due_by then found[#found + 1] = names[at] end
  end
end
return { found, names[${NAMES_STEP}] or '' }
`,
);

/**
 * Reads schedules by name.
 *
 * - Arguments: the names.
 * - Reads: `schedules`, `schedules-due`.
 * - Reply: the name, text and due time (empty if there is none) of each schedule that exists.
 */
export const readSchedules = script(
  'read-schedules',
  'read',
  [NAMES, SCHEDULE_KEYS],
  `
local found = {}
for _, name in ipairs(ARGV) do
  local text = redis.call('HGET', SCHEDULES, name)
  if text then found[#found + 1] = { name, text, redis.call('ZSCORE', DUE, name) or '' } end
end
return found
`,
);

/**
 * Compares and sets a schedule. It also runs on a full Redis, where operators need to pause and delete schedules.
 *
 * - Arguments: the name, the expected text, the new text, the due time, and 1 if the schedule needs format 5. An empty string means none.
 * - Reads and writes: `schedules`, `schedules-due`, `schedule-names`.
 * - Reply: `changed`, `differs` or `too many`.
 */
export const changeSchedule = script(
  'change-schedule',
  'drain',
  [NAMES, SLICES, RAISE_FORMAT, SCHEDULE_KEYS, REJECT_MIGRATED],
  `
local name, expected, text, due = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
if (redis.call('HGET', SCHEDULES, name) or '') ~= expected then return 'differs' end
local count = redis.call('HLEN', SCHEDULES) + (expected == '' and 1 or 0)
if count > ${LIMITS.manySchedules} then return 'too many' end
local needs_index = count > ${LIMITS.schedules}
if ARGV[5] == '1' or needs_index then raise_format() end

if needs_index and not is_indexed() then
  local members = {}
  for index, other in ipairs(redis.call('HKEYS', SCHEDULES)) do members[2 * index - 1], members[2 * index] = 0, other end
  redis.call('UNLINK', SCHEDULE_NAMES)
  call_in_slices('ZADD', SCHEDULE_NAMES, members)
end
if redis.call('EXISTS', SCHEDULE_NAMES) == 1 then
  if text == '' then redis.call('ZREM', SCHEDULE_NAMES, name) else redis.call('ZADD', SCHEDULE_NAMES, 0, name) end
end
if due == '' then redis.call('ZREM', DUE, name) else redis.call('ZADD', DUE, due, name) end
if text == '' then redis.call('HDEL', SCHEDULES, name) else redis.call('HSET', SCHEDULES, name, text) end
return 'changed'
`,
);
