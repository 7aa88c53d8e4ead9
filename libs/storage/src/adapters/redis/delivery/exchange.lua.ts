import { JOB_ACCESS } from '../lua/parts.js';
import { ARGUMENTS, EPOCHS } from '../lua/prelude.lua.js';
import { script } from '../lua/script.js';
import { SERVE_CLAIMS } from './claim.lua.js';
import { APPLY_OPERATIONS } from './deliver.lua.js';

/**
 * Applies the operations of workers and then serves their claims, so that finishing a job and starting the next one takes one round trip
 * (ADR 0060). Each half has its own pending index writes and fails by itself, as if it were a separate script.
 *
 * - Arguments: the number of arguments of `apply_operations`, those arguments, and then the arguments of `serve_claims`.
 * - Reply: for each half, its reply, its error message, or nil if it had no arguments.
 */
export const exchange = script(
  'exchange',
  'drain',
  [...JOB_ACCESS, ARGUMENTS, EPOCHS, APPLY_OPERATIONS, SERVE_CLAIMS],
  `
local function run_half(half, args_before, last_arg)
  if args_before == last_arg then return false end
  args_read = args_before
  local has_succeeded, reply = pcall(half, last_arg)
  return not has_succeeded and type(reply) == 'table' and reply.err or reply
end

local boundary = 1 + ARGV[1]
return { run_half(apply_operations, 1, boundary), run_half(serve_claims, boundary, #ARGV) }
`,
);
