import { FIELDS, READ_JOB } from '../lua/job.lua.js';
import { CLOCK, NAMES, NAMESPACE } from '../lua/prelude.lua.js';
import { script } from '../lua/script.js';
import { COUNT_ENTRIES } from './read.lua.js';

export const RECOUNT_STEP = 1000;

/** A process probes within a second of a write. This long after the last probe that did not write `counting`, the uncounted changes are assumed to be over. */
const UNCOUNTED_MS = 10_000;

export const COUNTERS = `
local COUNTS, STATES = NS .. 'counts', { 'delayed', 'done', 'dead', 'cancelled' }

-- Returns the fields of "counts", or nil if they disagree with the sets or a version before 0.5.0 has stored jobs since they were built.
local function trusted_counters(ignores_uncounted)
  local format = redis.call('HMGET', FORMAT, 'probed', 'counting', 'uncounted', 'recounted')
  local uncounted_at = format[1] ~= format[2] and format[1] or format[3]
  if uncounted_at and not ignores_uncounted and tonumber(format[4] or 0) < uncounted_at + ${UNCOUNTED_MS} then return nil end
  local flat, counters, sums = redis.pcall('HGETALL', COUNTS), {}, {}
  if flat.err then return nil end
  for at = 1, #flat, 2 do
    local state, jobs = string.match(flat[at], '^%S*'), tonumber(flat[at + 1])
    if not jobs or jobs < 0 then return nil end
    counters[flat[at]], sums[state] = jobs, (sums[state] or 0) + jobs
  end
  for _, state in ipairs(STATES) do
    if (sums[state] or 0) ~= redis.call('ZCARD', NS .. state) then return nil end
  end
  return counters
end

-- Returns counters in which no job is counted yet.
local function empty_counters()
  local counters = {}
  for _, state in ipairs(STATES) do
    local jobs = redis.call('ZCARD', NS .. state)
    counters[state] = jobs > 0 and jobs or nil
  end
  return counters
end

local function lanes_of(only_queue)
  return only_queue == '' and redis.call('HGETALL', NS .. 'lanes') or { only_queue, redis.call('HGET', NS .. 'lanes', only_queue) or '' }
end

local function reply_with(counters, only_queue)
  local found, uncounted, partial = {}, 0, {}
  local lanes = lanes_of(only_queue)
  for at = 1, #lanes, 2 do
    local ready, active = count_entries(lanes[at], lanes[at + 1])
    found[at], found[at + 1] = { lanes[at], 'ready', ready }, { lanes[at], 'active', active }
  end
  for field, jobs in pairs(counters) do
    local state, queue = string.match(field, '^(%S+) ([^?]+)$')
    if queue and (only_queue == '' or queue == only_queue) then found[#found + 1] = { queue, state, jobs } end
  end
  for _, state in ipairs(STATES) do
    if counters[state] then uncounted, partial[#partial + 1] = uncounted + counters[state], state end
  end
  return { found, uncounted, partial }
end
`;

/**
 * Counts jobs by queue and state. Its cost does not depend on the number of jobs.
 *
 * - Arguments: a queue, or an empty string for all queues.
 * - Reads: `counts`, `fmt`, `lanes`, the streams, and the sizes of the sets of delayed and finished jobs.
 * - Reply: entries of a queue, a state and a count, the number of jobs that `recount` has yet to examine, and the states of those jobs.
 */
export const readCounters = script(
  'read-counters',
  'read',
  [NAMESPACE, COUNT_ENTRIES, COUNTERS],
  'return reply_with(trusted_counters() or empty_counters(), ARGV[1])',
);

/**
 * Performs one step of rebuilding the counters, and starts the rebuild if they cannot be trusted. Jobs keep changing between the steps, and
 * any process can perform the next one.
 *
 * - Arguments: as for `readCounters`, and 1 in a caller's first step. Only that step restarts because of uncounted changes.
 * - Reads: the same keys, and the hashes of the examined jobs.
 * - Writes: `counts`, and `recounted` in `fmt`.
 * - Reply: as for `readCounters`.
 */
export const recount = script(
  'recount',
  'drain',
  [NAMES, CLOCK, FIELDS, READ_JOB, COUNT_ENTRIES, COUNTERS],
  `
local counters = trusted_counters(ARGV[2] ~= '1')
if not counters then
  counters = empty_counters()
  redis.call('HSET', FORMAT, 'recounted', NOW)
end

local budget = ${RECOUNT_STEP}
for _, state in ipairs(STATES) do
  local uncounted = counters[state] or 0
  local jobs = math.min(uncounted, budget)
  for _, id in ipairs(jobs > 0 and redis.call('ZRANGE', NS .. state, uncounted - jobs, uncounted - 1) or {}) do
    local new = redis.pcall('HGET', JOB .. id, 'new')
    local options = type(new) == 'string' and options_of(JOB .. id, new)
    local field = state .. ' ' .. (options and options.queue or '?')
    counters[field] = (counters[field] or 0) + 1
  end
  counters[state], budget = uncounted > jobs and uncounted - jobs or nil, budget - jobs
end
redis.call('UNLINK', COUNTS)
for field, jobs in pairs(counters) do redis.call('HSET', COUNTS, field, jobs) end
return reply_with(counters, ARGV[1])
`,
);
