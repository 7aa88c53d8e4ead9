import { isAbandoned } from '../lua/fence.lua.js';

/**
 * Reads the requests of the enqueue script and matches them with existing jobs, without writing anything. A request holds its fields under
 * their names in the hash: `p` is the payload, `k` the dedupe key and `print` the fingerprint.
 */
export const REQUESTS = `
local NOT_STORED = { parent_epoch = true, for_children = true, max_delay_ms = true, stamp = true }

local headers = {}
local function read_headers()
  for index = 1, tonumber(next_arg()) do
    local header = { options_text = next_arg(), has_new_id = next_arg() == '1', timing = next_arg(), names = {}, stored_names = {} }
    for name in string.gmatch(next_arg(), '%S+') do
      table.insert(header.names, name)
      if not NOT_STORED[name] then table.insert(header.stored_names, name) end
    end
    header.options = known_options[header.options_text] or parse_options(header.options_text)
    -- If a key of another type has replaced the stream, this fails before the first job is written (R12).
    redis.call('XLEN', header.options.stream)
    headers[int(index)] = header
  end
end

local function next_request()
  local header = headers[next_arg()]
  -- Listing the fields that are set later saves resizing the table.
  local request = {
    is_argument = true, header = header, options = header.options, id = next_arg(), due = now,
    is = false, origin = false, duplicate = false, parent_job = false,
  }
  if header.timing == 'delay' then request.due = now + next_arg() end
  if header.timing == 'run_at' then request.due = tonumber(next_arg()) end
  local names = header.names
  for index = 1, #names do request[names[index]] = next_arg() end
  return request
end

local function find_stored(id)
  return redis.call('HEXISTS', JOB .. id, 'new') == 1 and read_job(id)
end

local function has_same_parent(job, request)
  if job.is_argument then return job.parent_job == request.parent_job end
  if not request.parent_epoch then return not job.parent_at and not request.parent end
  return job.parent_at == created_at(request.parent_job) and read_text(job, 'parent') == request.parent
end

-- Returns the stored job or the earlier request that this request repeats (R11, R24), and whether the two conflict. "earlier" holds the
-- requests that create a job, by the Redis keys that they will take.
local function find_duplicate(request, earlier)
  if request.unique then
    local index = unique_keys().unique_index_of(request)
    return earlier[index] or unique_keys().find_holder(index)
  end
  local by_id = not request.header.has_new_id and (earlier[JOB .. request.id] or find_stored(request.id))
  local by_key = nil
  if request.k then
    local holder = redis.call('GET', DEDUPE .. request.k)
    by_key = earlier[DEDUPE .. request.k] or holder and find_stored(holder)
  end
  local duplicate = by_id or by_key
  if not duplicate then return nil end
  local is_same = duplicate.print and duplicate.print == request.print and (not by_key or by_key.id == duplicate.id)
  return duplicate, not (is_same and has_same_parent(duplicate, request))
end

local NONE = {}

-- Sets "duplicate" and "parent_job" on each request. Returns the reply for a call that must be rejected, or nil.
local function match_requests(requests)
  local leased = nil
  for _, request in ipairs(requests) do
    if request.stamp and ${isAbandoned('request.stamp')} then return 'abandoned' end
    if request.parent_epoch then
      leased = leased or read_job(request.parent)
      if not leased or leased.is ~= 'active' or leased.epoch ~= request.parent_epoch then return 'lease_lost' end
      request.parent_job = leased
    end
  end

  local earlier, by_id = NONE, NONE
  if #requests > 1 then earlier, by_id = {}, {} end
  for index, request in ipairs(requests) do
    if request.parent and not request.parent_job then request.parent_job = by_id[request.parent] end
    -- The descendants of a repeated request are skipped, and get the same outcome.
    local duplicate, is_conflict = request.parent_job and request.parent_job.duplicate, false
    if not duplicate then duplicate, is_conflict = find_duplicate(request, earlier) end
    if is_conflict then return index end
    request.duplicate = duplicate
    if index == #requests then return nil end
    by_id[request.id] = by_id[request.id] or request
    if not duplicate then
      earlier[JOB .. request.id] = request
      if request.k then earlier[DEDUPE .. request.k] = request end
      if request.unique then earlier[unique_keys().unique_index_of(request)] = request end
    end
  end
end
`;
