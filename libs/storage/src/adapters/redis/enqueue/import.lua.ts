import { script } from '../lua/script.js';
import { SAVED_KEYS, UNIQUE_KEYS } from '../lua/composition.lua.js';
import { CHANGE_IDS, IDS } from '../lua/ids.lua.js';
import { DELAY_IN_ORDER } from '../lua/index-writes.lua.js';
import { STATE_MACHINE } from '../lua/parts.js';
import { ARGUMENTS } from '../lua/prelude.lua.js';
import { SIGNALS } from '../lua/signals.lua.js';

/**
 * Imports jobs from another storage, each after the existing jobs in its state. An existing job is never changed.
 *
 * - Arguments: see `encodeImport` in import-calls.ts.
 * - Reads: the hashes, dedupe keys and unique keys of existing jobs.
 * - Writes: the job hashes, long values and logs, all indexes, and the epoch floor in `fmt`.
 * - Reply: `imported`, `present` or `taken` for each job.
 */
export const importJobs = script(
  'import',
  'write',
  [...STATE_MACHINE, ARGUMENTS, IDS, CHANGE_IDS, DELAY_IN_ORDER, SAVED_KEYS, UNIQUE_KEYS],
  `
-- The job holds its fields under their names in the hash, so "k" is the dedupe key.
local function next_job(id)
  local job = { is_argument = true, id = id, key = JOB .. id, at = next_arg(), is = next_arg(), due = next_arg() }
  job.delay_ms, job.finished_for_ms, job.options_text = tonumber(next_arg()), tonumber(next_arg()), next_arg()
  job.options = known_options[job.options_text] or parse_options(job.options_text)
  job.has_saved, job.values, job.lines = next_arg() == '1', next_list(), next_list()
  for at = 1, #job.values, 2 do job[job.values[at]] = job.values[at + 1] end
  return job
end

-- A dedupe key whose job is gone is free.
local function is_dedupe_key_taken(job)
  local holder = job.k and redis.call('GET', DEDUPE .. job.k)
  return holder and holder ~= job.id and redis.call('EXISTS', JOB .. holder) == 1
end

local function is_unique_key_taken(job)
  return unique_keys().holds_unique_key(job) and unique_keys().find_holder(unique_keys().unique_index_of(job))
end

local imported_ids = {}

local function add_to_indexes(job, fields)
  local due = tonumber(job.due)
  if job.is == 'ready' then
    put(fields, 'entry', push_ready(job.options, job.id))
  elseif job.waits == 'group' then
    groups().park(job, fields)
  elseif job.is == 'delayed' then
    -- A fixed run time is kept, but the rest of a delay is never longer than the whole delay (R9).
    if job.delay_ms then due = math.min(due, now + job.delay_ms) end
    add_delayed_in_order(job, due)
  else
    -- The added microseconds keep the order of jobs that finished in the same millisecond.
    change_set(job.is, job.id, job.options, int(NOW_US - job.finished_for_ms * 1000 + #imported_ids))
  end
  if job.is == 'delayed' or job.due ~= job.at then put(fields, 'due', int(due)) end

  local is_resuming = job.is == 'delayed' and job.waits ~= 'group' and job.run
  if job.limit and (job.is == 'ready' or is_resuming and groups().keeps_slot(job, job.waits == 'children')) then
    groups().take_slot(job, fields)
  end
  -- The parent may be imported later, so the child is opened whether or not the parent exists.
  if job.parent_at and not is_finished(job.is) then children().open_child(job) end
  if job.waits == 'children' then children().check_children_of(job.id) end
  if unique_keys().holds_unique_key(job) then redis.call('SET', unique_keys().unique_index_of(job), job.id) end
  if job.k then redis.call('SET', DEDUPE .. job.k, job.id) end
end

local function import_job(job)
  local existing = read_job(job.id)
  if existing then return created_at(existing) == job.at and 'present' or 'taken' end
  if is_dedupe_key_taken(job) or is_unique_key_taken(job) then
    redis.call('UNLINK', saved_keys(owner_of(job)))
    return 'taken'
  end
  if needs_format_5(job) then raise_format(job.options.format) end
  if job.has_saved then
    for _, key in ipairs({ saved_keys(owner_of(job)) }) do redis.call('PERSIST', key) end
  end
  local fields = { 'is', job.is }
  put_new(fields, job.at, job.options_text, #fields)
  add_to_indexes(job, fields)
  for at = 1, #job.values, 2 do put_field(fields, job.id, job.values[at], job.values[at + 1]) end
  redis.call('UNLINK', LOG .. job.id)
  call_in_slices('RPUSH', LOG .. job.id, job.lines)
  write_job(job.key, fields)
  imported_ids[#imported_ids + 1] = job.id
  return 'imported'
end

local epoch_floor = tonumber(next_arg())
if epoch_floor > tonumber(redis.call('HGET', FORMAT, 'floor') or 0) then redis.call('HSET', FORMAT, 'floor', int(epoch_floor)) end
local replies = {}
for id in next_arg do replies[#replies + 1] = import_job(next_job(id)) end
add_ids(imported_ids, false)
reconcile()
return replies
`,
);

/** Staged values expire after this time if the import of their job was abandoned. */
const STAGED_TTL_MS = 86_400_000;

/**
 * Stages some of the saved values and signals of a job that is about to be imported. A job can have too many for one script, and it must
 * never be visible without them.
 *
 * - Arguments: the job's id and creation time, then the state (empty for a step), name, note and encoded value of each saved value. A
 *   signal is `signal`, followed by its sequence number, time, name, key and text.
 * - Reads: whether the job exists, in which case nothing is written.
 * - Writes: the job's saved values, which expire until `importJobs` adds the job.
 */
export const stageSaved = script(
  'stage-saved',
  'write',
  [...STATE_MACHINE, ARGUMENTS, SAVED_KEYS, SIGNALS],
  `
local job = { id = next_arg(), at = next_arg() }
if redis.call('EXISTS', JOB .. job.id) == 1 then return end
raise_format()
local owner = owner_of(job)

local function stage_signal()
  local signal = { seq = next_arg(), at = next_arg(), name = next_arg(), key = next_arg() }
  signals().store_signal(owner, signal, next_arg())
end

local function stage_value(state)
  local name, note, value = next_arg(), next_arg(), next_arg()
  children().save_value(state == '' and 'steps' or 'outcomes', owner, name, value, note)
  if state ~= '' and not redis.call('ZSCORE', composed_key('open', owner), name) then children().tally_outcome(owner, name, state) end
end

for state in next_arg do
  if state == 'signal' then stage_signal() else stage_value(state) end
end
for _, key in ipairs({ saved_keys(owner) }) do redis.call('PEXPIRE', key, ${STAGED_TTL_MS}) end
`,
);
