import { LIMITS } from '../../../contract/index.js';
import { script } from '../script.js';
import { NAMES } from './prelude.lua.js';

const SCHEDULE_KEYS = `
local SCHEDULES, DUE = NS .. 'schedules', NS .. 'schedules-due'
`;

/**
 * Lists the names of schedules.
 *
 * - Arguments: a timestamp, or an empty string for all schedules.
 * - Reads: `schedules` or `schedules-due`.
 * - Reply: the names of the schedules that are due by then.
 */
export const scheduleNames = script(
  'schedule-names',
  'read',
  [NAMES, SCHEDULE_KEYS],
  `
local due_by = ARGV[1]
if due_by == '' then return redis.call('HKEYS', SCHEDULES) end
return redis.call('ZRANGEBYSCORE', DUE, '-inf', due_by)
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
 * - Arguments: the name, the expected text, the new text and the due time. An empty string means none.
 * - Reads and writes: `schedules`, `schedules-due`.
 * - Reply: `changed`, `differs` or `too many`.
 */
export const changeSchedule = script(
  'change-schedule',
  'drain',
  [NAMES, SCHEDULE_KEYS],
  `
local name, expected, text, due = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
if (redis.call('HGET', SCHEDULES, name) or '') ~= expected then return 'differs' end
if expected == '' and redis.call('HLEN', SCHEDULES) >= ${LIMITS.schedules} then return 'too many' end
if due == '' then redis.call('ZREM', DUE, name) else redis.call('ZADD', DUE, due, name) end
if text == '' then redis.call('HDEL', SCHEDULES, name) else redis.call('HSET', SCHEDULES, name, text) end
return 'changed'
`,
);
