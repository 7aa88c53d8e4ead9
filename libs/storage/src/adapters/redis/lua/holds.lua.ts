import { HOLDS_FORMAT_VERSION } from '../schema/format.js';
import { expireAt, SWEEP_EXPIRED } from './expiries.lua.js';

/** The interval of a rate is a fraction, so a time that is this close to now is a rounding error. */
const ROUNDING_MS = 0.001;

/** Reads the stored time of a group (R36). A script keeps it relative to now, which is more precise than a timestamp. */
export const READ_HOLD = `
local function parse_hold(text)
  local time, keep_ms, reason = string.match(text or '', '^(%S+) (%d+) (%S+)$')
  if not time or math.ceil(time) + keep_ms < now then return { ahead_ms = -math.huge, keep_ms = 0 } end
  return { ahead_ms = time - now, keep_ms = tonumber(keep_ms), reason = reason }
end

-- Returns false if the group admits jobs now.
local function held_until(hold) return hold.ahead_ms > ${ROUNDING_MS} and now + math.ceil(hold.ahead_ms - ${ROUNDING_MS}) end
`;

/**
 * The part of the `groups` module that changes the times of groups. A group has a timer in `held` while only its time keeps the head of its
 * wait queue from taking a slot. Claims sleep until the earliest timer, so a held group costs nothing before then.
 */
export const HOLDS = `${READ_HOLD}${SWEEP_EXPIRED}
local may_have_holds = stored_format >= ${HOLDS_FORMAT_VERSION}
-- Both are keyed by the name of the group. A timer of false is removed.
local unsaved_holds, timer_changes = {}, {}

local function hold_of(group)
  group.hold = group.hold or parse_hold(may_have_holds and redis.call('GET', composed_key('hold', group.name)))
  return group.hold
end

local function is_held(group) return may_have_holds and held_until(hold_of(group)) end

-- Never moves the time back. The time is kept for keep_ms after it has passed, because a rate continues from it.
local function move_time(group, ahead_ms, reason, keep_ms)
  local hold = hold_of(group)
  raise_format(${HOLDS_FORMAT_VERSION})
  hold.keep_ms = math.max(hold.keep_ms, keep_ms)
  if ahead_ms > hold.ahead_ms then
    hold.ahead_ms, hold.reason = ahead_ms, reason
  elseif hold.reason == 'rate' and reason and reason ~= 'rate' then
    -- The time of the rate now covers this hold too. The later expiry records that, so that no refund moves the time back (R39).
    hold.keep_ms = hold.keep_ms + 1
  end
  may_have_holds, unsaved_holds[group.name] = true, hold
end

local function parse_rate(rate)
  local jobs, per_ms = string.match(rate, '^(%d+) (%d+)$')
  return tonumber(per_ms), per_ms / jobs
end

local function charge_rate(group, rate)
  local per_ms, interval_ms = parse_rate(rate)
  move_time(group, math.max(hold_of(group).ahead_ms, interval_ms - per_ms) + interval_ms, 'rate', per_ms)
  group.hold.keep_ms = per_ms
end

local function refund_rate(group, rate)
  local hold, per_ms, interval_ms = hold_of(group), parse_rate(rate)
  if hold.reason ~= 'rate' or hold.keep_ms ~= per_ms then return end
  hold.ahead_ms, unsaved_holds[group.name] = hold.ahead_ms - interval_ms, hold
end

-- A paused group is listed even if it has no jobs.
local function index_pause(name, paused_until)
  local key = composed_key('paused', string.match(name, '^%S*'))
  redis.call('ZADD', key, int(paused_until), name)
  redis.call('ZREMRANGEBYSCORE', key, '-inf', NOW)
  -- Version 1.1.0 stored this key with a TTL.
  redis.call('PERSIST', key)
end

local function clear_time(group)
  group.hold, unsaved_holds[group.name] = nil, nil
  redis.call('DEL', composed_key('hold', group.name))
  redis.call('ZREM', NS .. 'expiries', 'c:hold:' .. group.name)
  index_pause(group.name, now)
end

local function flush_timers()
  local added, removed, earliest = {}, {}, math.huge
  for name, time in pairs(timer_changes) do
    if time then put(added, int(time), name) else removed[#removed + 1] = name end
    earliest = math.min(earliest, time or earliest)
  end
  -- Waiting claims poll at the earliest timer that was stored before this script, so they must only learn about an earlier one.
  if #added > 0 and earliest < tonumber(redis.call('ZRANGE', NS .. 'held', 0, 0, 'WITHSCORES')[2] or math.huge) then
    notify('due', int(earliest))
  end
  call_in_slices('ZADD', NS .. 'held', added)
  call_in_slices('ZREM', NS .. 'held', removed)
end

local function flush_holds()
  if not may_have_holds then return end
  local written = 0
  for name, hold in pairs(unsaved_holds) do
    local key, time = composed_key('hold', name), now + hold.ahead_ms
    redis.call('SET', key, string.format('%.4f %d %s', time, hold.keep_ms, hold.reason))
    ${expireAt('key', 'math.ceil(time) + hold.keep_ms')}
    if hold.reason == 'paused' then index_pause(name, time) end
    written = written + 1
  end
  -- Pruning alone could fall behind if groups come and go quickly.
  if written > 0 then sweep_expired(2 * written) end
  flush_timers()
  unsaved_holds, timer_changes = {}, {}
end
`;
