/**
 * The ready queue: one stream per queue and priority, each with one consumer group. Entries after the group's last id are ready. A claimed
 * entry stays pending until its delivery finishes. The hash `lanes` lists the priorities of each queue, highest first.
 */
export const STREAMS = `
local opened_streams = {}
local known_priorities = {}

local function priorities_of(queue)
  known_priorities[queue] = known_priorities[queue] or redis.call('HGET', PRIORITIES, queue) or ''
  return known_priorities[queue]
end

-- The group starts at 0 rather than at $, so that existing entries are delivered too.
local function create_consumer_group(stream)
  local reply = redis.pcall('XGROUP', 'CREATE', stream, CONSUMER_GROUP, '0', 'MKSTREAM')
  if type(reply) == 'table' and reply.err and not string.find(reply.err, 'BUSYGROUP', 1, true) then error(reply.err) end
end

local function open_stream(options)
  opened_streams[options.stream] = true
  local digits = priorities_of(options.queue)
  if string.find(digits, options.priority, 1, true) then return end
  create_consumer_group(options.stream)
  local all = { options.priority }
  for digit in string.gmatch(digits, '%d') do all[#all + 1] = digit end
  table.sort(all, function(left, right) return tonumber(left) > tonumber(right) end)
  known_priorities[options.queue] = table.concat(all)
  redis.call('HSET', PRIORITIES, options.queue, known_priorities[options.queue])
  notify('lane', options.queue)
end

-- Appends a job to the stream of its priority (R10) and returns the id of the entry.
local function push_ready(options, id)
  if not opened_streams[options.stream] then open_stream(options) end
  return redis.call('XADD', options.stream, '*', 'j', id)
end
`;

/** A script normally writes its first entry within this time. If it takes longer, the only cost is a redundant field. */
const TOLERANCE_MS = 5;

/** A job's first entry doubles as its creation time, except after the clock was set back, when entry ids run ahead of the clock. */
export const ENTRY_TIME = `
local function is_ahead_of_clock(entry) return string.match(entry, '^%d+') - now > ${TOLERANCE_MS} end
`;
