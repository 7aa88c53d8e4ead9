import { LIMITS } from '../../../contract/index.js';

/*
 * A full Redis with a `volatile-*` policy evicts the keys that have a TTL, which would resume groups and reset quotas. Those keys therefore
 * have none. Their values determine when they expire, and the sorted set `expiries` lists them for deletion.
 */

/** Returns a Lua statement that schedules a key for deletion. Both arguments are Lua expressions. */
export function expireAt(key: string, time: string): string {
  return `redis.call('ZADD', NS .. 'expiries', int(${time}), string.sub(${key}, #NS + 1))`;
}

/** Deletes up to `limit` expired keys. It checks their values, because version 1.1.0 stored them without updating `expiries`. Requires `READ_HOLD`. */
export const SWEEP_EXPIRED = `
local function sweep_expired(limit)
  local names = redis.call('ZRANGEBYSCORE', NS .. 'expiries', '-inf', '(' .. NOW, 'LIMIT', 0, limit)
  for _, name in ipairs(names) do
    local queue = string.match(name, '^c:hold:(%S*)')
    if queue then
      local text = redis.pcall('GET', NS .. name)
      if type(text) ~= 'string' or not parse_hold(text).reason then redis.call('DEL', NS .. name) end
      redis.pcall('ZREMRANGEBYSCORE', NS .. 'c:paused:' .. queue, '-inf', NOW)
    else
      redis.pcall('ZREMRANGEBYSCORE', NS .. name, '-inf', int(now - ${LIMITS.ratePerMs}))
    end
  end
  if #names > 0 then redis.call('ZREMRANGEBYRANK', NS .. 'expiries', 0, #names - 1) end
end
`;
