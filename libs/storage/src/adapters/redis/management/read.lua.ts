import { script } from '../lua/script.js';
import { PARKED_SCORE } from '../lua/groups.lua.js';
import { IDS } from '../lua/ids.lua.js';
import { STREAMS } from '../lua/streams.lua.js';
import { FIELDS, READ_JOB, REPLY_BUDGET } from '../lua/job.lua.js';
import { BEYOND_OUTLINE, OUTLINE_FIELDS } from '../schema/job-fields.js';
import { PAUSE_EXPIRY } from './pause.lua.js';
import { CLOCK, NAMES } from '../lua/prelude.lua.js';

const CHARGED_REPLY = `
local function set_of(words)
  local set = {}
  for word in string.gmatch(words, '%S+') do set[word] = true end
  return set
end

local function charged_job_reply(id, omitted)
  local job = job_reply(id, omitted)
  charge_reply(job and job[3])
  return job
end
`;

/**
 * Reads jobs by id.
 *
 * - Arguments: the fields to omit if they have their own keys, then the ids.
 * - Reads: the jobs.
 * - Reply: the job or nil for each id. If the jobs are large, the reply covers only the first ids, but always at least one.
 */
export const get = script(
  'get',
  'read',
  [NAMES, FIELDS, READ_JOB, REPLY_BUDGET, CHARGED_REPLY],
  `
local omitted, jobs = set_of(ARGV[1]), {}
for index = 2, #ARGV do
  jobs[index - 1] = charged_job_reply(ARGV[index], omitted)
  if reply_bytes_left <= 0 then break end
end
return jobs
`,
);

/**
 * Looks up a dedupe key.
 *
 * - Arguments: the key.
 * - Reply: the id of the job that has the key, or nil.
 */
export const idOfDedupeKey = script('id-of-dedupe-key', 'read', [NAMES], `return redis.call('GET', DEDUPE .. ARGV[1])`);

/** Counts the ready and active jobs of a queue. Both have a stream entry, and the entries of active jobs are pending. */
export const COUNT_ENTRIES = `
local function count_entries(queue, priorities)
  local ready, active = 0, 0
  for priority in string.gmatch(priorities, '%d') do
    local key = NS .. 's:' .. queue .. ':' .. priority
    local length = redis.pcall('XLEN', key)
    local summary = redis.pcall('XPENDING', key, CONSUMER_GROUP)
    local pending = summary.err and 0 or summary[1]
    active = active + pending
    ready = ready + (type(length) == 'number' and length or 0) - pending
  end
  return ready, active
end
`;

/**
 * Counts jobs by state.
 *
 * - Reads: `lanes`, the streams, and the sorted set of each state.
 * - Reply: the numbers of delayed, ready, active, done, dead and cancelled jobs.
 */
export const counts = script(
  'counts',
  'read',
  [NAMES, COUNT_ENTRIES],
  `
local ready = 0
local lanes = redis.call('HGETALL', PRIORITIES)
for at = 1, #lanes, 2 do ready = ready + count_entries(lanes[at], lanes[at + 1]) end
local sizes = { redis.call('ZCARD', DELAYED), ready }
for _, key in ipairs({ LEASES, DONE, DEAD, CANCELLED }) do sizes[#sizes + 1] = redis.call('ZCARD', key) end
return sizes
`,
);

/**
 * Counts ready, active and parked jobs by queue.
 *
 * - Reads: `lanes`, the streams, `paused`, `paused-until`, `parked` and `delayed`.
 * - Reply: the ready and active jobs of each queue that has a stream, each paused queue with the expiry of its pause, and the parked jobs
 *   of each queue that has any.
 */
export const queues = script(
  'queues',
  'read',
  [NAMES, CLOCK, COUNT_ENTRIES, PARKED_SCORE, PAUSE_EXPIRY],
  `
local queues = {}
local lanes = redis.call('HGETALL', PRIORITIES)
for at = 1, #lanes, 2 do queues[#queues + 1] = { lanes[at], count_entries(lanes[at], lanes[at + 1]) } end
local paused = {}
for _, queue in ipairs(redis.pcall('SMEMBERS', PAUSED)) do
  local expiry = pause_expiry(queue)
  if not expiry or expiry > now then paused[#paused + 1] = { queue, expiry } end
end
local parked = {}
for index, queue in ipairs(redis.call('SMEMBERS', NS .. 'parked')) do
  parked[index] = { queue, redis.call('ZCOUNT', DELAYED, parked_score(queue), parked_score(queue)) }
end
return { queues, paused, parked }
`,
);

/**
 * Counts the jobs that are running or will run soon (R35).
 *
 * - Arguments: the time within which a job in progress must continue, and the maximum number of delayed jobs to examine.
 * - Reads: `lanes`, the streams, the start of `delayed` and `held`, and the hashes of those jobs.
 * - Reply: entries of a queue with its waiting and active jobs, and 1 if the maximum was reached. A queue can have several entries.
 */
export const pending = script(
  'pending',
  'read',
  [NAMES, CLOCK, FIELDS, READ_JOB, COUNT_ENTRIES],
  `
local found, delayed = {}, {}
local lanes = redis.call('HGETALL', PRIORITIES)
for at = 1, #lanes, 2 do found[#found + 1] = { lanes[at], count_entries(lanes[at], lanes[at + 1]) } end

local due = redis.call('ZCOUNT', DELAYED, '-inf', NOW)
local ids = redis.call('ZRANGEBYSCORE', DELAYED, '-inf', int(now + ARGV[1]), 'LIMIT', 0, ARGV[2])
for rank, id in ipairs(ids) do
  local job = redis.call('HMGET', JOB .. id, 'new', 'run', 'parent_at', 'waits')
  local options = (rank <= due or job[2] or job[3] or job[4] == 'children') and options_of(JOB .. id, job[1])
  if options then delayed[options.queue] = (delayed[options.queue] or 0) + 1 end
end
local held = redis.call('ZRANGEBYSCORE', NS .. 'held', '-inf', int(now + ARGV[1]), 'LIMIT', 0, ARGV[2])
for _, group in ipairs(held) do
  local queue = string.match(group, '^%S*')
  delayed[queue] = (delayed[queue] or 0) + 1
end
for queue, jobs in pairs(delayed) do found[#found + 1] = { queue, jobs, 0 } end
return { found, math.max(#ids, #held) == tonumber(ARGV[2]) and 1 or 0 }
`,
);

/** A step of a listing reads this many jobs in other states before it checks many ids at once, which a dense page does not need. */
const MISSES_BEFORE_SETS = 50;

/**
 * Performs one step of a listing.
 *
 * - Arguments: the cursor (empty at the start), the maximum number of jobs, the maximum number of ids to examine, the states, queue and type
 *   (empty for any), the fields to omit as in `get`, the order, the upper bound of the ids and the range of creation times (empty
 *   for any), the kind of outline (empty for whole jobs), and pairs of a string field and a string that it must contain.
 * - Reads: the id index, the sorted sets of the states, and the jobs.
 * - Reply: the jobs, which are fewer if they are large, and the next cursor (empty at the end). An outline is a string (see `decodeOutline`).
 */
export const list = script(
  'list',
  'read',
  [NAMES, FIELDS, READ_JOB, IDS, REPLY_BUDGET, CHARGED_REPLY],
  `
local cursor, limit, budget = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local state, queue, type_name, omitted, order = ARGV[4], ARGV[5], ARGV[6], set_of(ARGV[7]), ARGV[8]
local before_id, created_from, created_before, outline = ARGV[9], tonumber(ARGV[10]), tonumber(ARGV[11]), ARGV[12]

local function text_of(id, name)
  local names = PIECES[name]
  local found = redis.call('HMGET', JOB .. id, names[1], names[2], names[3], names[4], name)
  local text = found[5] and redis.call('GET', text_key(name, id)) or found[1]
  if found[2] then text = text .. found[2] .. (found[3] or '') .. (found[4] or '') end
  return text or ''
end

-- A filter needs only the first three fields.
local OUTLINE = { '${[...OUTLINE_FIELDS, ...BEYOND_OUTLINE].join("', '")}' }
local is_filtered_by_options = queue ~= '' or type_name ~= ''
local is_filtered_by_fields = state ~= '' or is_filtered_by_options or created_from or outline ~= ''
if not is_filtered_by_fields and not ARGV[13] then budget = math.min(budget, limit) end

local state_misses = 0

-- Returns a true value if the job matches. If it has read any of the fields, it returns their values.
local function matches(id, field_count)
  for at = 13, #ARGV, 2 do
    if not string.find(text_of(id, ARGV[at]), ARGV[at + 1], 1, true) then return false end
  end
  if not is_filtered_by_fields then return true end
  local found = redis.call('HMGET', JOB .. id, unpack(OUTLINE, 1, field_count))
  if not found[2] then return false end
  if state ~= '' and not string.find(state, found[1] or 'ready', 1, true) then
    state_misses = state_misses + 1
    return false
  end
  local created = created_from and tonumber(found[3] or string.match(found[2], '^%d+'))
  if created and (created < created_from or created >= created_before) then return false end
  local options = is_filtered_by_options and options_of(JOB .. id, found[2])
  return (queue == '' or options.queue == queue) and (type_name == '' or options.type == type_name) and found
end

-- Returns nil if the job needs fields that an outline lacks.
local function outline_of(id, values)
  if #values < #OUTLINE then values = redis.call('HMGET', JOB .. id, unpack(OUTLINE)) end
  if #values[2] == PIECE_BYTES then return nil end
  for at = 1, #OUTLINE do
    if values[at] and at > ${OUTLINE_FIELDS.length} then return nil end
    values[at] = values[at] or ''
  end
  values[${OUTLINE_FIELDS.length + 1}] = id
  local text = table.concat(values, '\\n', 1, ${OUTLINE_FIELDS.length + 1})
  if outline ~= 'withError' then return text end
  local failure = redis.call('HMGET', JOB .. id, 'err', 'err_at', 'e1', 'e2')
  if not failure[1] then return text end
  local message = not failure[4] and failure[3] or text_of(id, 'e')
  reply_bytes_left = reply_bytes_left - #message
  return text .. '\\n' .. failure[1] .. '\\n' .. failure[2] .. '\\n' .. message
end

-- A cursor of this order includes the job's score, so that the listing can continue after that job has been deleted.
local function ids_ended(from, count)
  local rank = 0
  if from ~= '' then
    local score, id = string.match(from, '^([^:]+):(.+)$')
    local is_unchanged = tonumber(redis.call('ZSCORE', NS .. state, id) or '') == tonumber(score)
    rank = is_unchanged and redis.call('ZREVRANK', NS .. state, id) + 1 or redis.call('ZCOUNT', NS .. state, score, '+inf')
  end
  return redis.call('ZREVRANGE', NS .. state, rank, rank + count - 1)
end

local function cursor_at(id)
  if order ~= 'ended' then return id end
  return string.format('%.0f:%s', tonumber(redis.call('ZSCORE', NS .. state, id)), id)
end

-- Returns by position whether each of the next ids is missing from the sets of the listed states. That takes one command for each set.
local function in_other_states(ids, first)
  local last, excluded = math.min(first + 499, #ids), {}
  for name in string.gmatch(state, '%a+') do
    for at, score in ipairs(redis.call('ZMSCORE', NS .. name, unpack(ids, first, last))) do
      excluded[first + at - 1] = not score and excluded[first + at - 1] ~= false
    end
  end
  return excluded
end
local have_sets = not string.find(state, 'ready', 1, true) and not string.find(state, 'active', 1, true)

local ids = ({ oldest = ids_after, newest = ids_before, ended = ids_ended })[order](cursor, budget, before_id ~= '' and before_id)
local jobs, found, excluded = {}, false, {}
for at, id in ipairs(ids) do
  -- Matches tend to follow each other, so the rest of the outline is then read with the same command.
  if have_sets and state_misses > ${MISSES_BEFORE_SETS} and excluded[at] == nil then excluded = in_other_states(ids, at) end
  found = not excluded[at] and matches(id, found and outline ~= '' and #OUTLINE or 3)
  local job = found and (outline ~= '' and outline_of(id, found) or charged_job_reply(id, omitted))
  if job then jobs[#jobs + 1] = job end
  if #jobs == limit or reply_bytes_left <= 0 then return { jobs, cursor_at(id) } end
end
return { jobs, #ids == budget and cursor_at(ids[#ids]) or '' }
`,
);

const COUNT_BY_TYPE = `
local found, by_type = {}, {}

-- Returns true if the job is ready.
local function count(id)
  local job = redis.pcall('HMGET', JOB .. (id or ''), 'is', 'new', 'due', 'at')
  local options = not job.err and (job[1] or 'ready') == 'ready' and options_of(JOB .. id, job[2])
  if not options then return end
  local total = by_type[options.type]
  if not total then
    total = { options.type, 0, math.huge }
    found[#found + 1], by_type[options.type] = total, total
  end
  total[2], total[3] = total[2] + 1, math.min(total[3], tonumber(job[3] or job[4] or string.match(job[2], '^%d+')))
  return true
end

local function reply(priority, entry)
  for _, total in ipairs(found) do total[3] = string.format('%.0f', total[3]) end
  return { found, priority, entry }
end
`;

/**
 * Counts the ready jobs of a queue by type, in delivery order.
 *
 * - Arguments: the queue, the maximum number of entries to examine, and the priority and entry to continue after (empty at the start).
 * - Reads: `lanes`, the streams and the job hashes.
 * - Reply: the name, count and earliest due time of each type, then the priority and entry to continue after (empty at the end).
 */
export const backlog = script(
  'backlog',
  'read',
  [NAMES, FIELDS, READ_JOB, STREAMS, COUNT_BY_TYPE],
  `
local queue, budget, from, after = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4]

for priority in string.gmatch(priorities_of(queue), '%d') do
  if from == '' or priority <= from then
    local start = priority == from and '(' .. after or '-'
    local entries = redis.pcall('XRANGE', STREAM .. queue .. ':' .. priority, start, '+', 'COUNT', budget)
    for _, entry in ipairs(entries) do count(entry[2][2]) end
    budget = budget - #entries
    if budget <= 0 then return reply(priority, entries[#entries][1]) end
  end
end
return reply('', '')
`,
);

/**
 * Counts the next few ready jobs of a queue by type. It includes the first job of every priority, which gives the age of the backlog.
 *
 * - Arguments: the queue and the number of jobs.
 * - Reads: `lanes`, the streams and the job hashes.
 * - Reply: the types as for `backlog`, and a priority that has more entries (empty if there is none).
 */
export const sampleBacklog = script(
  'sample-backlog',
  'read',
  [NAMES, FIELDS, READ_JOB, STREAMS, COUNT_BY_TYPE],
  `
local queue, budget, unfinished = ARGV[1], tonumber(ARGV[2]), ''
for priority in string.gmatch(priorities_of(queue), '%d') do
  local stream, start, active = STREAM .. queue .. ':' .. priority, '-', 0
  for _, group in ipairs(redis.pcall('XINFO', 'GROUPS', stream)) do
    if group[2] == CONSUMER_GROUP then active, start = group[6], '(' .. group[8] end
  end
  budget = math.max(budget, 1)
  -- A claim for some types can leave active jobs after the position of the group.
  local limit = budget + active + 1
  for index, entry in ipairs(redis.pcall('XRANGE', stream, start, '+', 'COUNT', limit)) do
    if budget == 0 or index == limit then
      unfinished = priority
      break
    end
    if count(entry[2][2]) then budget = budget - 1 end
  end
end
return reply(unfinished)
`,
);

export const wallTime = script('wall-time', 'read', [CLOCK], 'return NOW');
