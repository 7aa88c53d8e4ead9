import { script } from '../script.js';
import { IDS } from './ids.lua.js';
import { STREAMS } from './streams.lua.js';
import { FIELDS, JOB, ROOM } from './job.lua.js';
import { NAMES } from './prelude.lua.js';

const SHOW_IN_ROOM = `
local function show_in_room(id, brief)
  local job = show(id, brief)
  fill(job and job[3])
  return job
end
`;

/**
 * ARGV: 1 to leave out long payloads and results, then ids. Replies for each id the job, or nil; for fewer, but at least the first, where
 * the texts are long.
 */
export const get = script(
  'get',
  'read',
  [NAMES, FIELDS, JOB, ROOM, SHOW_IN_ROOM],
  `
local jobs = {}
for index = 2, #ARGV do
  jobs[index - 1] = show_in_room(ARGV[index], ARGV[1] == '1')
  if room <= 0 then break end
end
return jobs
`,
);

/** The jobs of a queue that are ready, and those that run: entries of its streams, of which the pending ones were handed out. */
const BACKLOG = `
local function backlog(queue, priorities)
  local ready, active = 0, 0
  for priority in string.gmatch(priorities, '%d') do
    local key = STREAM .. queue .. ':' .. priority
    local length = redis.pcall('XLEN', key)
    local summary = redis.pcall('XPENDING', key, GROUP)
    local pending = summary.err and 0 or summary[1]
    active = active + pending
    ready = ready + (type(length) == 'number' and length or 0) - pending
  end
  return ready, active
end
`;

/** Replies with the numbers of jobs: delayed, ready, active, done, dead, cancelled. */
export const counts = script(
  'counts',
  'read',
  [NAMES, BACKLOG],
  `
local ready = 0
local flat = redis.call('HGETALL', PRIORITIES)
for at = 1, #flat, 2 do ready = ready + backlog(flat[at], flat[at + 1]) end
local sizes = { redis.call('ZCARD', DELAYED), ready }
for _, key in ipairs({ LEASES, DONE, DEAD, CANCELLED }) do sizes[#sizes + 1] = redis.call('ZCARD', key) end
return sizes
`,
);

/** Replies with the queues that have streams, each as name, ready and active; then with the names of those that are paused. */
export const queues = script(
  'queues',
  'read',
  [NAMES, BACKLOG],
  `
local queues = {}
local flat = redis.call('HGETALL', PRIORITIES)
for at = 1, #flat, 2 do queues[#queues + 1] = { flat[at], backlog(flat[at], flat[at + 1]) } end
local paused = redis.pcall('SMEMBERS', PAUSED)
return { queues, paused.err and {} or paused }
`,
);

/**
 * One step of a list. ARGV: cursor ('' for the beginning), how many jobs at most, how many ids to look at, then state, queue and type
 * ('' for any), 1 to leave out long payloads and results, and the order. Replies with the jobs, fewer where their texts are long, and the
 * cursor to go on with, '' at the end.
 */
export const list = script(
  'list',
  'read',
  [NAMES, FIELDS, JOB, IDS, ROOM, SHOW_IN_ROOM],
  `
local cursor, limit, budget = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local state, queue, type_name = ARGV[4], ARGV[5], ARGV[6]

local any = state == '' and queue == '' and type_name == ''
local function wanted(id)
  local found = redis.call('HMGET', JOB .. id, 'is', 'new')
  if not found[2] or state ~= '' and (found[1] or 'ready') ~= state then return false end
  local options = options_of(JOB .. id, found[2])
  return (queue == '' or options.queue == queue) and (type_name == '' or options.type == type_name)
end

-- The position in a cursor of this order is the job's score in the set of its state.
local function ids_ended(from, count)
  local rank = 0
  if from ~= '' then
    local score, id = string.match(from, '^([^:]+):(.+)$')
    local in_place = tonumber(redis.call('ZSCORE', NS .. state, id) or '') == tonumber(score)
    rank = in_place and redis.call('ZREVRANK', NS .. state, id) + 1 or redis.call('ZCOUNT', NS .. state, score, '+inf')
  end
  return redis.call('ZREVRANGE', NS .. state, rank, rank + count - 1)
end

local function cursor_at(id)
  if ARGV[8] ~= 'ended' then return id end
  return string.format('%.0f:%s', tonumber(redis.call('ZSCORE', NS .. state, id)), id)
end

local ids = ({ oldest = ids_after, newest = ids_before, ended = ids_ended })[ARGV[8]](cursor, budget)
local jobs = {}
for _, id in ipairs(ids) do
  local job = (any or wanted(id)) and show_in_room(id, ARGV[7] == '1')
  if job then jobs[#jobs + 1] = job end
  if #jobs == limit or room <= 0 then return { jobs, cursor_at(id) } end
end
return { jobs, #ids == budget and cursor_at(ids[#ids]) or '' }
`,
);

/**
 * The ids of all jobs in a state, in no order, so that ten dead jobs among a million are found at once. ARGV: state, most ids wanted.
 * Replies with nil where there are more. Sorting is left to the caller: strings in Lua compare by the server's locale.
 */
export const few = script(
  'few',
  'read',
  [NAMES],
  `
local state, most = ARGV[1], tonumber(ARGV[2])
local indexes = { delayed = DELAYED, active = LEASES, done = DONE, dead = DEAD, cancelled = CANCELLED }
if indexes[state] then
  return redis.call('ZCARD', indexes[state]) <= most and redis.call('ZRANGE', indexes[state], 0, -1) or false
end

-- Ready jobs have their entries in the streams; so have the running ones.
local ids = {}
local flat = redis.call('HGETALL', PRIORITIES)
for at = 1, #flat, 2 do
  for priority in string.gmatch(flat[at + 1], '%d') do
    local key = STREAM .. flat[at] .. ':' .. priority
    if redis.call('XLEN', key) > most - #ids then return false end
    for _, entry in ipairs(redis.call('XRANGE', key, '-', '+')) do ids[#ids + 1] = entry[2][2] end
  end
end
return ids
`,
);

/**
 * Counts the ready jobs of a queue by type, in the order in which they are handed out. ARGV: queue, how many entries to look at, then priority and
 * entry after which to go on ('' for the beginning). Replies with type, number and the instant when the first became due, for each type; then
 * with where to go on, '' at the end.
 */
export const backlog = script(
  'backlog',
  'read',
  [NAMES, FIELDS, JOB, STREAMS],
  `
local queue, budget, from, after = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4]
local found, by_type = {}, {}

local function count(id)
  local job = redis.pcall('HMGET', JOB .. (id or ''), 'is', 'new', 'due', 'at')
  local options = not job.err and (job[1] or 'ready') == 'ready' and options_of(JOB .. id, job[2])
  if not options then return end
  local sum = by_type[options.type]
  if not sum then
    sum = { options.type, 0, math.huge }
    found[#found + 1], by_type[options.type] = sum, sum
  end
  sum[2], sum[3] = sum[2] + 1, math.min(sum[3], tonumber(job[3] or job[4] or string.match(job[2], '^%d+')))
end

local function reply(priority, entry)
  for _, sum in ipairs(found) do sum[3] = string.format('%.0f', sum[3]) end
  return { found, priority, entry }
end

for priority in string.gmatch(priorities(queue), '%d') do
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
 * Counts by queue some of the jobs of a state that has a sorted set. ARGV: state, first and last rank from the newest. Replies with
 * each queue and its number.
 */
export const byQueue = script(
  'by-queue',
  'read',
  [NAMES, FIELDS, JOB],
  `
local ids = redis.call('ZREVRANGE', NS .. ARGV[1], ARGV[2], ARGV[3])
local sums, found = {}, {}
for _, id in ipairs(ids) do
  local new = redis.pcall('HGET', JOB .. id, 'new')
  local options = type(new) == 'string' and options_of(JOB .. id, new)
  if options then sums[options.queue] = (sums[options.queue] or 0) + 1 end
end
for queue, jobs in pairs(sums) do found[#found + 1] = { queue, jobs } end
return found
`,
);
