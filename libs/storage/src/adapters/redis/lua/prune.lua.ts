import { FORMAT_VERSION } from '../format.js';
import { script } from '../script.js';
import { COMPOSED_KEYS, SAVED_KEYS, UNIQUE_KEYS } from './composition.lua.js';
import { CHANGE_IDS, IDS } from './ids.lua.js';
import { FIELDS, READ_JOB } from './job.lua.js';
import { CLOCK, NAMES, SLICES } from './prelude.lua.js';

/** Deletes jobs with all their keys. A script calls `delete_job` for each job, and then `flush_deletions` once. */
const DELETE_JOB = `
local format = redis.call('HMGET', FORMAT, 'floor', 'version')
local epoch_floor, may_have_saved_values = tonumber(format[1] or 0), format[2] ~= '${FORMAT_VERSION}'
local deleted_ids = {}

-- The job is nil if its hash is already gone.
local function delete_job(id, job)
  deleted_ids[#deleted_ids + 1] = id
  if job then
    epoch_floor = math.max(epoch_floor, (job.epoch or 0) + 1)
    local dedupe_key = read_text(job, 'k')
    if dedupe_key and redis.call('GET', DEDUPE .. dedupe_key) == id then redis.call('UNLINK', DEDUPE .. dedupe_key) end
    if job.unique_until then unique_keys().unindex_unique_key(job) end
    if may_have_saved_values then
      local owner = owner_of(job)
      redis.call('UNLINK', composed_key('open', owner), saved_keys(owner))
    end
  end
  local keys = { JOB .. id, LOG .. id }
  for name in pairs(PIECES) do
    if not job or job[name] then keys[#keys + 1] = text_key(name, id) end
  end
  redis.call('UNLINK', unpack(keys))
end

-- Raising the floor ensures that a later job with the same id never gets an epoch that a late worker still holds.
local function flush_deletions()
  remove_ids(deleted_ids)
  if #deleted_ids > 0 then redis.call('HSET', FORMAT, 'floor', string.format('%.0f', epoch_floor)) end
end
`;

/**
 * Deletes a finished job.
 *
 * - Arguments: the job id.
 * - Reads: the job.
 * - Writes: deletes the job's keys and removes it from the indexes. Raises the epoch floor in `fmt`.
 * - Reply: the deleted job, its state if it has not finished, or `missing`.
 */
export const forget = script(
  'forget',
  'drain',
  [NAMES, FIELDS, READ_JOB, IDS, CHANGE_IDS, COMPOSED_KEYS, SAVED_KEYS, UNIQUE_KEYS, DELETE_JOB],
  `
local job = read_job(ARGV[1])
if not job then return 'missing' end
if not is_finished(job.is) then return job.is end
local reply = job_reply(job.id)
redis.call('ZREM', NS .. job.is, job.id)
delete_job(job.id, job)
flush_deletions()
return reply
`,
);

/**
 * Deletes the oldest finished jobs that the retention policy does not keep (R16).
 *
 * - Arguments: keepFinishedMs, keepFinished, keepDeadMs, and the maximum number of jobs to delete.
 * - Reads: the sets of finished jobs, and the job hashes.
 * - Writes: the same as `forget`.
 * - Reply: the number of deleted jobs.
 */
export const prune = script(
  'prune',
  'drain',
  [NAMES, SLICES, CLOCK, FIELDS, READ_JOB, IDS, CHANGE_IDS, COMPOSED_KEYS, SAVED_KEYS, UNIQUE_KEYS, DELETE_JOB],
  `
local keep_ms, keep_count, keep_dead_ms, limit = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])

local function oldest(state)
  local members = redis.call('ZRANGE', NS .. state, 0, limit - 1, 'WITHSCORES')
  local jobs = {}
  for at = 1, #members, 2 do jobs[#jobs + 1] = { id = members[at], ended_us = tonumber(members[at + 1]), index = NS .. state } end
  return jobs
end

local function is_older_than(job, ms) return ms > 0 and now_us - job.ended_us > ms * 1000 end

local candidates = {}
for _, state in ipairs({ 'done', 'cancelled' }) do
  for _, job in ipairs(oldest(state)) do candidates[#candidates + 1] = job end
end
table.sort(candidates, function(left, right)
  return left.ended_us < right.ended_us or left.ended_us == right.ended_us and left.id < right.id
end)

local expired = {}
local surplus = keep_count > 0 and redis.call('ZCARD', DONE) + redis.call('ZCARD', CANCELLED) - keep_count or 0
for _, job in ipairs(candidates) do
  if #expired == limit or not (surplus > 0 or is_older_than(job, keep_ms)) then break end
  surplus = surplus - 1
  expired[#expired + 1] = job
end
for _, job in ipairs(oldest('dead')) do
  if #expired == limit or not is_older_than(job, keep_dead_ms) then break end
  expired[#expired + 1] = job
end

local ids_by_index = {}
for _, member in ipairs(expired) do
  ids_by_index[member.index] = ids_by_index[member.index] or {}
  table.insert(ids_by_index[member.index], member.id)
  local job = read_job(member.id)
  -- An unfinished job with this id is a new job. The finished one was deleted manually, and its id was reused.
  if not job or job.ended then delete_job(member.id, job) end
end
for index, ids in pairs(ids_by_index) do call_in_slices('ZREM', index, ids) end
flush_deletions()
return #deleted_ids
`,
);
