import { script } from '../script.js';
import { CHANGE_IDS, IDS } from './ids.lua.js';
import { DELAY_IN_ORDER } from './index-writes.lua.js';
import { STATE_MACHINE } from './parts.js';
import { ARGUMENTS } from './prelude.lua.js';

/**
 * Imports jobs from another storage, each after the existing jobs in its state. An existing job is never changed.
 *
 * - Arguments: see `encodeImport` in import-calls.ts.
 * - Reads: the hashes and dedupe keys of existing jobs.
 * - Writes: the job hashes, long values and logs, all indexes, and the epoch floor in `fmt`.
 * - Reply: `imported`, `present` or `taken` for each job.
 */
export const importJobs = script(
  'import',
  'write',
  [...STATE_MACHINE, ARGUMENTS, IDS, CHANGE_IDS, DELAY_IN_ORDER],
  `
-- The job holds its fields under their names in the hash, so "k" is the dedupe key.
local function next_job(id)
  local job = { id = id, key = JOB .. id, at = next_arg(), is = next_arg(), due = next_arg() }
  job.delay_ms, job.finished_for_ms, job.options_text = tonumber(next_arg()), tonumber(next_arg()), next_arg()
  job.options = known_options[job.options_text] or parse_options(job.options_text)
  job.values, job.lines = next_list(), next_list()
  for at = 1, #job.values, 2 do job[job.values[at]] = job.values[at + 1] end
  return job
end

-- A dedupe key whose job is gone is free.
local function is_dedupe_key_taken(job)
  local holder = job.k and redis.call('GET', DEDUPE .. job.k)
  return holder and holder ~= job.id and redis.call('EXISTS', JOB .. holder) == 1
end

local function add_to_index(job, fields)
  local due = tonumber(job.due)
  if job.is == 'ready' then
    put(fields, 'entry', push_ready(job.options, job.id))
  elseif job.is == 'delayed' then
    -- A fixed run time is kept, but the rest of a delay is never longer than the whole delay (R9).
    if job.delay_ms then due = math.min(due, now + job.delay_ms) end
    add_delayed_in_order(job.id, due)
  else
    put(newly_finished[job.is], int(now_us - job.finished_for_ms * 1000), job.id)
  end
  if job.is == 'delayed' or job.due ~= job.at then put(fields, 'due', int(due)) end
end

local imported_ids = {}
local function import_job(job)
  local existing = read_job(job.id)
  if existing then return created_at(existing) == job.at and 'present' or 'taken' end
  if is_dedupe_key_taken(job) then return 'taken' end
  local fields = { 'is', job.is }
  put_new(fields, job.at, job.options_text, #fields)
  add_to_index(job, fields)
  for at = 1, #job.values, 2 do put_field(fields, job.id, job.values[at], job.values[at + 1]) end
  redis.call('UNLINK', LOG .. job.id)
  call_in_slices('RPUSH', LOG .. job.id, job.lines)
  if job.k then redis.call('SET', DEDUPE .. job.k, job.id) end
  write_job(job.key, fields)
  imported_ids[#imported_ids + 1] = job.id
  return 'imported'
end

local epoch_floor = tonumber(next_arg())
if epoch_floor > tonumber(redis.call('HGET', FORMAT, 'floor') or 0) then redis.call('HSET', FORMAT, 'floor', int(epoch_floor)) end
local replies = {}
for id in next_arg do replies[#replies + 1] = import_job(next_job(id)) end
add_ids(imported_ids, false)
flush_indexes()
return replies
`,
);
