import { REPLY_BUDGET, REPLY_BYTES } from './job.lua.js';
import { script, type Script } from './script.js';

/** A script starts no further read after examining this many steps, children or signals, because it blocks the server. */
const MAX_ENTRIES = 1000;

/**
 * Assembles a script that runs `body` for each of several reads, with that read's arguments as `ARGV` and a reply budget of its own. The
 * body adds the number of entries that it examines to `entries`.
 *
 * - Arguments: for each read, the number of its arguments and then those arguments.
 * - Reply: the reply or the error of each read. Once the reads have been large, the remaining reads are left out.
 */
export function sharedRead(name: string, parts: readonly string[], body: string): Script {
  const loop = `
local entries = 0
local function read(ARGV)${body.replace(/^(?=.)/gm, '  ')}end

local replies, at, bytes = {}, 1, 0
while at <= #ARGV and bytes < ${REPLY_BYTES} and entries < ${MAX_ENTRIES} do
  local args = {}
  for index = 1, tonumber(ARGV[at]) do args[index] = ARGV[at + index] end
  reply_bytes_left = ${REPLY_BYTES}
  local is_read, reply = pcall(read, args)
  replies[#replies + 1] = is_read and reply or { err = reply.err or reply }
  at, bytes = at + #args + 1, bytes + ${REPLY_BYTES} - reply_bytes_left
end
return replies
`;
  return script(name, 'read', [...parts, REPLY_BUDGET], loop);
}
