/**
 * Changes the sorted sets of delayed and finished jobs, and keeps their counters in the hash `counts`, which KEYS.md describes. A script
 * calls `change_set` and then `flush_sets`, which applies the additions to a set before the removals.
 *
 * Damaged counters must not stop a job, so their errors are ignored here. A reader notices the damage and rebuilds them.
 */
export const COUNTED_SETS = `
local set_changes = {}

-- Gives a job a score in the set of a state, or removes the job if there is no score. A job without options is damaged.
local function change_set(state, id, options, score)
  local field = state .. ' ' .. (options and options.queue or '?')
  local change = set_changes[field] or { state = state, ZADD = {}, ZREM = {} }
  set_changes[field] = change
  if score then put(change.ZADD, score, id) else table.insert(change.ZREM, id) end
end

local function add_count(field, amount)
  local key = NS .. 'counts'
  if amount ~= 0 and redis.pcall('HINCRBY', key, field, amount) == 0 then redis.call('HDEL', key, field) end
end

-- While the counters are being rebuilt, the field named after the state counts the lowest ranks, whose queues are not known yet.
local function change_while_recounting(state, field, command, id, ...)
  local function count(amount)
    local rank = redis.call('ZRANK', NS .. state, id)
    if rank then add_count(rank < tonumber(redis.call('HGET', NS .. 'counts', state) or 0) and state or field, amount) end
  end
  count(-1)
  redis.call(command, NS .. state, ...)
  count(1)
end

local function flush_sets()
  for field, change in pairs(set_changes) do
    local state, added, removed = change.state, change.ZADD, change.ZREM
    if redis.pcall('HEXISTS', NS .. 'counts', state) == 1 then
      for at = 2, #added, 2 do change_while_recounting(state, field, 'ZADD', added[at], added[at - 1], added[at]) end
      for _, id in ipairs(removed) do change_while_recounting(state, field, 'ZREM', id, id) end
    else
      add_count(field, call_in_slices('ZADD', NS .. state, added) - call_in_slices('ZREM', NS .. state, removed))
    end
  end
  set_changes = {}
end
`;
