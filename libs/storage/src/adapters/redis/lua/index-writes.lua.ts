import { PIECE_BYTES } from '../schema/format.js';
import { COUNTED_SETS } from './counters.lua.js';

/** From this many leases on, forcing the skip list encoding saves more than its two extra commands cost. */
const SKIP_LIST_FROM = 16;

/** The index writes with which deliveries start and finish. */
export const DELIVERY_INDEXES = `
-- Redis stores a small sorted set as a listpack, which it searches linearly. Briefly adding a long member converts it to a skip list.
local function add_leases(leases)
  local key = NS .. 'lease'
  local long_member = #leases >= ${SKIP_LIST_FROM} and redis.call('EXISTS', key) == 0 and string.rep('-', ${PIECE_BYTES + 1})
  if long_member then redis.call('ZADD', key, 0, long_member) end
  call_in_slices('ZADD', key, leases)
  if long_member then redis.call('ZREM', key, long_member) end
end

local function delete_entries(stream, entries)
  for first = 1, #entries, 500 do
    local last = math.min(first + 499, #entries)
    redis.call('XACK', stream, CONSUMER_GROUP, unpack(entries, first, last))
    redis.call('XDEL', stream, unpack(entries, first, last))
  end
end
`;

/**
 * Collects changes to the indexes, so that `flush_indexes` can write them with one command per index at the end of the script. A job
 * finishes at most one delivery per script, so the order of the changes does not matter.
 */
export const INDEX_WRITES = `${COUNTED_SETS}
local ended_leases, ended_entries = {}, {}
-- By job id, the job and its new score in "delayed". A job without a score is removed.
local delayed_changes = {}
-- The ids of the finished jobs that apply_removals deletes or empties.
local removals = {}
-- The ids of the jobs that this script has admitted or woken.
local made_ready = {}
local earliest_due = nil

-- Removes the lease and the stream entry of an active job, whatever happens to the job next.
local function end_delivery(id, options, entry)
  ended_leases[#ended_leases + 1] = id
  local entries = ended_entries[options.stream]
  if not entries then
    entries = {}
    ended_entries[options.stream] = entries
  end
  entries[#entries + 1] = entry
end

local function add_delayed(job, due, score)
  delayed_changes[job.id] = { job, score or int(due) }
  if not earliest_due or due < earliest_due then earliest_due = due end
end

local function remove_delayed(job) delayed_changes[job.id] = { job } end

-- A script that finishes deliveries must flush only once.
local function flush_indexes()
  call_in_slices('ZREM', LEASES, ended_leases)
  for stream, entries in pairs(ended_entries) do delete_entries(stream, entries) end
  for id, change in pairs(delayed_changes) do change_set('delayed', id, change[1].options, change[2]) end
  delayed_changes = {}
  flush_sets()
  -- Waiting claims sleep until the earliest due time, so they must learn about an earlier one.
  if earliest_due then
    local head = redis.call('ZRANGE', DELAYED, 0, 0, 'WITHSCORES')
    if head[2] and tonumber(head[2]) > earliest_due - 0.5 then notify('due', int(earliest_due)) end
    earliest_due = nil
  end
end
`;

/**
 * Jobs with the same due time must become ready in order of arrival, but a sorted set orders equal scores by id. A job whose id is below
 * that of its predecessor therefore gets the next higher floating-point score. All such scores are within 0.25 ms before the due time.
 */
export const DELAY_IN_ORDER = `
local last_by_due = {}
local function add_delayed_in_order(job, due)
  local last = last_by_due[due]
  if not last then
    local found = redis.call('ZREVRANGEBYSCORE', DELAYED, int(due), string.format('%.2f', due - 0.25), 'WITHSCORES', 'LIMIT', 0, 1)
    last = { id = found[1] or '', score = tonumber(found[2] or due - 0.25) }
    last_by_due[due] = last
  end
  if is_below(job.id, last.id) then
    local _, exponent = math.frexp(due)
    last.score = math.min(due, last.score + 2 ^ (exponent - 53))
  end
  last.id = job.id
  add_delayed(job, due, string.format('%.17g', last.score))
end
`;
