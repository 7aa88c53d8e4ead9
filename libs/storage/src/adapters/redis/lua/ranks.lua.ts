import { RANK } from '../../../shared-rules/ranks.js';
import { lazyModule } from './script.js';

/**
 * Returns a job's rank, given its hash field `rank` and its current stream entry or turn. The field includes that position, because it is
 * never cleared, and because version 2.0.0 moves jobs without knowing it.
 */
export const READ_RANK = `
local function rank_at(field, position)
  local rank, given_at = string.match(field or '', '^(%d) (%S+)$')
  return given_at == position and tonumber(rank) or nil
end
`;

/**
 * The ranks of ready jobs (R10). A stream cannot insert, so a job with a rank is appended like any other, and a sorted set points claims to
 * its entry. The pointers are only hints: without its hint, a job is delivered in the order of the stream.
 *
 * Each type has its own set, so the jobs of other types never get in the way of a claim. The hash `ranked` lists the sets of each queue.
 */
export const RANKS = lazyModule(
  'ranks',
  ['rank_at', 'add_hint', 'give_rank', 'remove_rank', 'entry_of', 'relist', 'hinted_entries'],
  `${READ_RANK}
local RANKED, listings = NS .. 'ranked', {}

local function hints_key(queue, priority, type_name) return NS .. 'c:ranks:' .. queue .. ' ' .. priority .. ':' .. type_name end

-- The numbers are padded, so the order of the strings is the order of delivery.
local function hint_for(rank, entry)
  local ms, sequence = string.match(entry, '^(%d+)-(%d+)$')
  return string.format('%d %015.0f-%010.0f', ${RANK.continued} - rank, ms, sequence)
end

local function entry_of(hint)
  local ms, sequence = string.match(hint, ' 0*(%d+)-0*(%d+)$')
  return ms .. '-' .. sequence
end

local function listing_of(queue)
  listings[queue] = listings[queue] or redis.call('HGET', RANKED, queue) or ' '
  return listings[queue]
end

local function update_listing(queue, priority, type_name, has_hints)
  local listing, name = listing_of(queue), priority .. ':' .. type_name .. ' '
  local from, to = string.find(listing, ' ' .. name, 1, true)
  if has_hints == (from ~= nil) then return end
  listings[queue] = has_hints and listing .. name or string.sub(listing, 1, from) .. string.sub(listing, to + 1)
  if listings[queue] == ' ' then redis.call('HDEL', RANKED, queue) else redis.call('HSET', RANKED, queue, listings[queue]) end
end

local function relist(queue, priority, type_name)
  update_listing(queue, priority, type_name, redis.call('EXISTS', hints_key(queue, priority, type_name)) == 1)
end

local function add_hint(options, entry, rank)
  redis.call('ZADD', hints_key(options.queue, options.priority, options.type), 0, hint_for(rank, entry))
  update_listing(options.queue, options.priority, options.type, true)
end

local function give_rank(job, fields, entry, rank)
  put(fields, 'rank', int(rank) .. ' ' .. entry)
  add_hint(job.options, entry, rank)
end

-- Must be called for a ready job with the field "rank" that leaves its stream without a claim.
local function remove_rank(job)
  local options, rank = job.options, rank_at(job.rank, job.entry)
  if not rank then return end
  redis.call('HDEL', job.key, 'rank')
  redis.call('ZREM', hints_key(options.queue, options.priority, options.type), hint_for(rank, job.entry))
  relist(options.queue, options.priority, options.type)
end

-- Returns a function that removes the next hint of a stream, and returns its entry or nil. The types are as in take-ready.lua.ts.
local function hinted_entries(queue, priority, types)
  local first_hints = {}
  local function read_first(type_name)
    first_hints[type_name] = redis.call('ZRANGE', hints_key(queue, priority, type_name), '0', '0')[1]
    if not first_hints[type_name] then update_listing(queue, priority, type_name, false) end
  end
  for type_name in string.gmatch(listing_of(queue), ' ' .. priority .. ':(%S+)') do
    if not types or string.find(types, ' ' .. type_name .. ' ', 1, true) then read_first(type_name) end
  end

  return function()
    local earliest, its_type = nil, nil
    for type_name, hint in pairs(first_hints) do
      if not earliest or hint < earliest then earliest, its_type = hint, type_name end
    end
    if not earliest then return nil end
    redis.call('ZREM', hints_key(queue, priority, its_type), earliest)
    read_first(its_type)
    return entry_of(earliest)
  end
end
`,
);
