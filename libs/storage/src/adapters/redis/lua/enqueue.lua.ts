import { script } from '../script.js';
import { CHANGE_IDS, IDS } from './ids.lua.js';
import { DELAY_IN_ORDER } from './index-writes.lua.js';
import { FIELDS } from './job.lua.js';
import { STATE_MACHINE } from './parts.js';
import { ARGUMENTS, CLOCK, NAMES } from './prelude.lua.js';
import { ENTRY_TIME, STREAMS } from './streams.lua.js';

/**
 * Enqueues the jobs of several calls, in order. Each call is checked completely before any of it is written, so it is atomic (R12).
 *
 * - Arguments: see `encodeCalls` in enqueue-calls.ts.
 * - Reads: the hashes and dedupe keys of possible duplicates.
 * - Writes: the job hashes and long values, the dedupe keys, the streams, `delayed` and the id index.
 * - Reply: an `EnqueueReply` for each call.
 */
export const enqueue = script(
  'enqueue',
  'write',
  [...STATE_MACHINE, ARGUMENTS, ENTRY_TIME, IDS, CHANGE_IDS, DELAY_IN_ORDER],
  `
local ids_are_sorted = next_arg() == '1'

local headers = {}
for index = 1, tonumber(next_arg()) do
  local options_text, has_new_id, timing, field_names = next_arg(), next_arg() == '1', next_arg(), {}
  for name in string.gmatch(next_arg(), '%S+') do field_names[#field_names + 1] = name end
  local options = known_options[options_text] or parse_options(options_text)
  -- If a key of another type has replaced the stream, this fails before the first job is written (R12).
  redis.call('XLEN', options.stream)
  headers[int(index)] = { options = options, options_text = options_text, has_new_id = has_new_id, timing = timing, field_names = field_names }
end

-- A request holds its fields under their names in the hash: "p" is the payload, "k" the dedupe key and "print" the fingerprint.
local function next_request()
  local header = headers[next_arg()]
  local request = { header = header, options = header.options, id = next_arg(), due = now }
  if header.timing == 'delay' then request.due = now + next_arg() end
  if header.timing == 'run_at' then request.due = tonumber(next_arg()) end
  for _, name in ipairs(header.field_names) do request[name] = next_arg() end
  return request
end

local function find_stored(id)
  local found = redis.call('HMGET', JOB .. id, 'is', 'print', 'new')
  if not found[3] then return nil end
  return { id = id, is = found[1] or 'ready', print = found[2], options = (options_of(JOB .. id, found[3])) }
end

-- Returns the stored job or the earlier request that this request repeats (R11), and whether the two conflict.
local function find_duplicate(request, earlier_by_id, earlier_by_key)
  local by_id = not request.header.has_new_id and (earlier_by_id[request.id] or find_stored(request.id))
  local by_key = nil
  if request.k then
    local holder = redis.call('GET', DEDUPE .. request.k)
    by_key = earlier_by_key[request.k] or holder and find_stored(holder)
  end
  local duplicate = by_id or by_key
  if not duplicate then return nil end
  local is_same = duplicate.print and duplicate.print == request.print and (not by_key or by_key.id == duplicate.id)
  return duplicate, not is_same
end

local created_ids, fields = {}, {}
local function create(request)
  local id, header = request.id, request.header
  local size
  if request.due <= now then
    request.is = 'ready'
    local entry = push_ready(header.options, id)
    size = put_new(fields, entry, header.options_text, 0)
    if is_ahead_of_clock(entry) then size = put_field(fields, id, 'at', NOW, size) end
  else
    request.is = 'delayed'
    add_delayed_in_order(id, request.due)
    size = put_new(fields, NOW, header.options_text, 0)
    size = put_field(fields, id, 'is', 'delayed', size)
    size = put_field(fields, id, 'due', int(request.due), size)
    -- Setting the clock back must not prolong a delay, whereas a fixed run time stays as it is (R9).
    if header.timing == 'delay' then size = put_field(fields, id, 'lasts', '1', size) end
  end
  for _, name in ipairs(header.field_names) do size = put_field(fields, id, name, request[name], size) end
  if request.k then redis.call('SET', DEDUPE .. request.k, id) end
  redis.call('HSET', JOB .. id, unpack(fields, 1, size))
  created_ids[#created_ids + 1] = id
end

local NONE = {}
local function enqueue_call(count)
  local requests, by_id, by_key = {}, NONE, NONE
  for index = 1, count do requests[index] = next_request() end
  if count > 1 then by_id, by_key = {}, {} end

  for index, request in ipairs(requests) do
    local duplicate, is_conflict = find_duplicate(request, by_id, by_key)
    if is_conflict then return index end
    request.duplicate = duplicate
    if not duplicate and count > 1 then
      by_id[request.id] = request
      if request.k then by_key[request.k] = request end
    end
  end

  local outcomes = {}
  for index, request in ipairs(requests) do
    local duplicate = request.duplicate
    if not duplicate then create(request) end
    outcomes[index] = duplicate and { duplicate.id, duplicate.is, duplicate.options.queue, duplicate.options.type } or request.is
  end
  return count == 1 and requests[1].is or outcomes
end

local replies = {}
for count in next_arg do replies[#replies + 1] = enqueue_call(tonumber(count)) end
add_ids(created_ids, ids_are_sorted)
flush_indexes()
return replies
`,
);

/**
 * The fast path for the most common jobs, which have a generated id, no delay and no optional field. Throughput with `enqueue` alone would
 * be a fifth lower.
 *
 * - Arguments: runs of jobs with the same options. A run is the options, the number of jobs, and the id and payload of each. Ids ascend.
 * - Reads: `lanes`.
 * - Writes: the job hashes and payloads, the streams and the id index.
 * - Reply: `ready`, the state of all the jobs.
 */
export const enqueuePlain = script(
  'enqueue-plain',
  'write',
  [NAMES, CLOCK, FIELDS, STREAMS, ENTRY_TIME, IDS, CHANGE_IDS],
  `
-- If a key of another type has replaced a stream, this fails before the first job is written (R12).
local run, arg_count = 1, #ARGV
while run <= arg_count do
  local options_text, job_count = ARGV[run], ARGV[run + 1]
  local options = known_options[options_text] or parse_options(options_text)
  if not opened_streams[options.stream] then
    open_stream(options)
    redis.call('XLEN', options.stream)
  end
  run = run + 2 + 2 * job_count
end

local ids, fields = {}, {}
run = 1
while run <= arg_count do
  local options_text, job_count = ARGV[run], ARGV[run + 1]
  local stream, last, first_entry = known_options[options_text].stream, run + 2 * job_count, nil
  for at = run + 2, last, 2 do
    local id, payload = ARGV[at], ARGV[at + 1]
    ids[#ids + 1] = id
    local entry = redis.call('XADD', stream, '*', 'j', id)
    first_entry = first_entry or entry
    local size = put_new(fields, entry, options_text, 0)
    size = put_field(fields, id, 'p', payload, size)
    redis.call('HSET', JOB .. id, unpack(fields, 1, size))
  end
  if is_ahead_of_clock(first_entry) then
    for at = run + 2, last, 2 do redis.call('HSET', JOB .. ARGV[at], 'at', NOW) end
  end
  run = last + 2
end
add_ids(ids, true)
return 'ready'
`,
);
