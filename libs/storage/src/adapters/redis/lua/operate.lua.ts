import { LIMITS } from '../../../contract/index.js';
import { script } from '../script.js';
import { UNIQUE_KEYS } from './composition.lua.js';
import { STATE_MACHINE } from './parts.js';
import { CLOCK, NAMES } from './prelude.lua.js';

/** Builds a script that changes the job with the given id. The body can return the job's state to reject the change. */
function changeJob(body: string): string {
  return `
local job = read_job(ARGV[1])
if not job then return 'missing' end
local fields = {}
${body}
if #fields > 0 then write_job(job.key, fields) end
reconcile()
return job_reply(job.id)
`;
}

/**
 * Cancels a waiting job immediately. For an active job, it records the request and notifies all processes, one of which runs the job.
 *
 * - Arguments: the job id.
 * - Reads: the job.
 * - Writes: the job hash, its stream or `delayed`, `cancelled`, `ctl`, and the job's group and parent.
 * - Reply: the updated job, its state if it has already finished, or `missing`.
 */
export const cancel = script(
  'cancel',
  'drain',
  STATE_MACHINE,
  changeJob(`
if is_finished(job.is) then return job.is end
if job.is ~= 'active' then
  if job.is == 'delayed' then remove_delayed(job.id) else redis.call('XDEL', job.options.stream, job.entry) end
  if job.mark then redis.call('HDEL', job.key, 'mark') end
  finish(job, fields, 'cancelled')
elseif not job.cancel then
  put(fields, 'cancel', '1')
  notify('cancel', job.id, 'epoch', job.epoch)
end`),
);

/**
 * Makes a delayed job due now. A parked, ready or active job is left unchanged.
 *
 * - Arguments: the job id.
 * - Reads: the job.
 * - Writes: the job hash, `delayed`, and the job's stream or wait queue.
 * - Reply: the updated job, its state if it has already finished, or `missing`.
 */
export const promote = script(
  'promote',
  'write',
  STATE_MACHINE,
  changeJob(`
if is_finished(job.is) then return job.is end
if job.is == 'delayed' and job.waits ~= 'group' then
  remove_delayed(job.id)
  make_due(job, fields)
end`),
);

/**
 * Makes a dead job due again. It resets the job's counters and removes its unique key (R24).
 *
 * - Arguments: the job id.
 * - Reads: the job.
 * - Writes: the job hash, `dead`, the job's stream or wait queue, its unique key, and its parent's open children.
 * - Reply: the updated job, its state if it is not dead, or `missing`.
 */
export const redrive = script(
  'redrive',
  'write',
  [...STATE_MACHINE, UNIQUE_KEYS],
  changeJob(`
if job.is ~= 'dead' then return job.is end
redis.call('ZREM', DEAD, job.id)
redis.call('HDEL', job.key, 'starts', 'tries', 'requeues', 'releases', 'ended', 'mark')
if job.unique_until then
  unique_keys().unindex_unique_key(job)
  clear_text(job, 'unique')
  redis.call('HDEL', job.key, 'unique_until')
end
if job.parent_at and children().parent_of(job).exists then children().open_child(job) end
put(fields, 'due', NOW)
make_due(job, fields)`),
);

/**
 * Pauses or resumes a queue.
 *
 * - Arguments: the queue, and `pause` or `resume`.
 * - Reads: `paused`.
 * - Writes: `paused`, which is replaced if it is not a set, and `ctl`.
 * - Reply: 1, or 0 if too many queues are paused.
 */
export const pause = script(
  'pause',
  'drain',
  [NAMES, CLOCK],
  `
local queue, action = ARGV[1], ARGV[2]
local key_type = redis.call('TYPE', PAUSED).ok
if key_type ~= 'set' and key_type ~= 'none' then redis.call('DEL', PAUSED) end
if action == 'resume' then
  redis.call('SREM', PAUSED, queue)
  -- Waiting claims are notified even if the queue was not in the set, because the set may have been deleted.
  notify('lane', queue)
elseif redis.call('SADD', PAUSED, queue) == 1 and redis.call('SCARD', PAUSED) > ${LIMITS.pausedQueues} then
  redis.call('SREM', PAUSED, queue)
  return 0
end
return 1
`,
);
