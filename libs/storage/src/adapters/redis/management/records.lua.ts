import { script } from '../lua/script.js';
import { REPLY_BUDGET } from '../lua/job.lua.js';
import { CLOCK, NAMES } from '../lua/prelude.lua.js';

/** How many expired records one change deletes. A change adds at most one record, so expired ones cannot pile up. */
const EXPIRED_PER_CHANGE = 20;
const EXPIRED_PER_SWEEP = 200;

const RECORDS = `
local kind = ARGV[1]
local TEXTS, RECORD_NAMES, EXPIRIES = NS .. 'records:' .. kind, NS .. 'record-names:' .. kind, NS .. 'record-expiries:' .. kind

-- Returns the text and the age of a record, or nil if it does not exist or has expired.
local function read_record(name)
  local stored = redis.call('HGET', TEXTS, name)
  if not stored or tonumber(redis.call('ZSCORE', EXPIRIES, name) or now + 1) <= now then return nil end
  local space = string.find(stored, ' ', 1, true)
  return string.sub(stored, space + 1), math.max(0, now - string.sub(stored, 1, space - 1))
end

local function delete_record(name)
  redis.call('HDEL', TEXTS, name)
  redis.call('ZREM', RECORD_NAMES, name)
  redis.call('ZREM', EXPIRIES, name)
end

local function delete_expired(limit)
  local names = redis.call('ZRANGEBYSCORE', EXPIRIES, '-inf', NOW, 'LIMIT', 0, limit)
  for _, name in ipairs(names) do delete_record(name) end
  return #names
end
`;

/**
 * Performs one step of a listing of shared records.
 *
 * - Arguments: the kind, the range of names as for ZRANGEBYLEX, and the maximum number of names to examine.
 * - Reads: the keys of the kind.
 * - Reply: the name, text and age of each record, and the name to continue after (empty at the end).
 */
export const listRecords = script(
  'list-records',
  'read',
  [NAMES, CLOCK, REPLY_BUDGET, RECORDS],
  `
local limit, page = tonumber(ARGV[4]), {}
for index, name in ipairs(redis.call('ZRANGEBYLEX', RECORD_NAMES, ARGV[2], ARGV[3], 'LIMIT', 0, limit)) do
  local text, age_ms = read_record(name)
  if text then page[#page + 1] = charge_reply({ name, text, int(age_ms) }) end
  if index == limit or reply_bytes_left <= 0 then return { page, name } end
end
return { page, '' }
`,
);

/**
 * Writes or deletes a shared record (R32). It also runs on a full Redis, so that processes keep sending heartbeats.
 *
 * - Arguments: the kind, the name, the expected text (empty for any), the new text, and the time to live (empty for none). Each string is `=`
 *   followed by its content, or `-` for no record.
 * - Reads and writes: the keys of the kind.
 * - Reply: 1, or 0 if the stored text is not the expected one.
 */
export const changeRecord = script(
  'change-record',
  'drain',
  [NAMES, CLOCK, RECORDS],
  `
local name, expected, text, ttl_ms = ARGV[2], ARGV[3], ARGV[4], tonumber(ARGV[5])

if expected ~= '' then
  local stored = read_record(name)
  if expected ~= (stored and '=' .. stored or '-') then return 0 end
end
if text == '-' then
  delete_record(name)
else
  redis.call('HSET', TEXTS, name, NOW .. ' ' .. string.sub(text, 2))
  redis.call('ZADD', RECORD_NAMES, 0, name)
  if ttl_ms then redis.call('ZADD', EXPIRIES, int(now + ttl_ms), name) else redis.call('ZREM', EXPIRIES, name) end
end
delete_expired(${EXPIRED_PER_CHANGE})
return 1
`,
);

/**
 * Deletes some expired records.
 *
 * - Arguments: the kind.
 * - Reads and writes: the keys of the kind.
 * - Reply: 1 if more may have expired, and otherwise 0.
 */
export const sweepRecords = script(
  'sweep-records',
  'drain',
  [NAMES, CLOCK, RECORDS],
  `
return delete_expired(${EXPIRED_PER_SWEEP}) == ${EXPIRED_PER_SWEEP} and 1 or 0
`,
);
