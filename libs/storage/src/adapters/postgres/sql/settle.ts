import { LIMITS } from '../../../contract/index.js';
import { NOW } from './clock.js';
import { tellWaiting, type Statement } from './statement.js';

/** Of an earlier error the beginning will do. */
const EARLIER_MESSAGE = 300;

/** An array for each argument. What does not come back was not held with this epoch; a state other than `done` says that the job was cancelled. */
export const ACK: Statement = {
  name: 'orchd_ack',
  text: `
UPDATE orchd.job SET
  state = CASE WHEN cancel_requested THEN 'cancelled' ELSE 'done' END,
  result = CASE WHEN cancel_requested THEN NULL ELSE call.result END,
  finished_at = ${NOW}, turn = nextval('orchd.tick'), lease_until = NULL
FROM unnest($1::text[], $2::bigint[], $3::text[]) AS call (id, epoch, result)
-- Not \`state = 'active'\`: that would be looked for in an index that is full of jobs which have just ended.
WHERE job.id = call.id AND job.epoch = call.epoch AND job.lease_until IS NOT NULL
RETURNING job.id, job.state`,
};

/**
 * In a transaction of the application's, of one job in JSON. No row: the lease has ended, or the job is to be cancelled. The row is locked until the
 * transaction ends, and renewals, settles and the reaper step over it.
 */
export const ACK_WITHIN = `
WITH call AS MATERIALIZED (SELECT * FROM json_to_record($1::text::json) AS call (id text, epoch bigint, result text)),
done AS (
  UPDATE orchd.job SET state = 'done', result = call.result, finished_at = ${NOW}, turn = nextval('orchd.tick'), lease_until = NULL
  FROM call WHERE job.id = call.id AND job.epoch = call.epoch AND job.lease_until IS NOT NULL AND NOT job.cancel_requested
  RETURNING job.id
)
SELECT id FROM done`;

/** Which of these acks have been done before (R4). */
export const REPEATED_ACKS: Statement = {
  name: 'orchd_repeated_acks',
  text: `
SELECT job.id FROM unnest($1::text[], $2::bigint[], $3::text[]) AS call (id, epoch, result)
JOIN orchd.job ON job.id = call.id AND job.epoch = call.epoch AND job.state = 'done' AND job.result IS NOT DISTINCT FROM call.result`,
};

/** Ends deliveries in another way than with success, but for locked ones where `wait` says so. \`calls\` selects: id, epoch, verb, dead, delay, code, message, failed_in, settle, place. */
function endDeliveries(calls: string, wait: 'SKIP LOCKED' | '' = ''): string {
  return `
WITH calls AS MATERIALIZED (${calls}),
held AS MATERIALIZED (
  SELECT calls.*, job.cancel_requested, job.attempts, job.max_attempts, job.requeues, job.max_requeues, job.backoff_base, job.backoff_cap
  FROM calls JOIN orchd.job ON job.id = calls.id AND job.epoch = calls.epoch AND job.lease_until IS NOT NULL
  ORDER BY place FOR UPDATE OF job ${wait}
),
decided AS MATERIALIZED (
  SELECT held.*, wait, ${NOW} AS now, nextval('orchd.tick') AS turn,
    CASE
      WHEN cancel_requested THEN 'cancelled'
      WHEN dead OR (verb = 'nack' AND attempts + 1 >= max_attempts) OR (verb = 'requeue' AND requeues >= max_requeues) THEN 'dead'
      WHEN wait > 0 THEN 'delayed'
      ELSE 'ready'
    END AS next
  FROM held, LATERAL (
    SELECT CASE
      WHEN verb <> 'requeue' THEN delay
      WHEN requeues < 2 THEN 0 -- the first two times it is not to blame (R6)
      ELSE round(least(backoff_cap, backoff_base * 2 ^ least(requeues, 64)) * (1 + random() / 2))::bigint
    END AS wait
  ) AS backoff
  ORDER BY place
),
ended AS (
  UPDATE orchd.job SET
    state = next, turn = decided.turn, lease_until = NULL, settle = decided.settle,
    epoch = CASE verb WHEN 'requeue' THEN nextval('orchd.tick') ELSE job.epoch END,
    attempts = job.attempts + (verb = 'nack' AND next <> 'cancelled')::int,
    requeues = job.requeues + (verb = 'requeue' AND next <> 'cancelled')::int,
    releases = releases + (verb = 'release' AND next <> 'cancelled')::int,
    run_at = CASE WHEN next IN ('ready', 'delayed') THEN now + wait ELSE run_at END,
    finished_at = CASE WHEN next IN ('dead', 'cancelled') THEN now END,
    earlier_errors = CASE WHEN code IS NULL OR error_code IS NULL THEN earlier_errors ELSE (
      SELECT errors[greatest(cardinality(errors) - ${LIMITS.earlierErrors - 1}, 1):]
      FROM (SELECT earlier_errors || concat_ws(chr(9), error_at, error_code, coalesce(error_place, ''), left(error_message, ${EARLIER_MESSAGE})) AS errors) AS appended
    ) END,
    error_code = coalesce(code, error_code),
    error_message = CASE WHEN code IS NULL THEN error_message ELSE message END,
    error_place = CASE WHEN code IS NULL THEN error_place ELSE failed_in END,
    error_at = CASE WHEN code IS NULL THEN error_at ELSE now END
  FROM decided WHERE job.id = decided.id
  RETURNING job.id, job.state, job.queue
),
${tellWaiting(`ended WHERE state IN ('ready', 'delayed')`)}
SELECT id, (SELECT count(*) FROM told) FROM ended`;
}

const SETTLES = `
  SELECT call.* FROM unnest($1::text[], $2::bigint[], $3::text[], $4::boolean[], $5::bigint[], $6::text[], $7::text[], $8::text[], $9::text[])
    WITH ORDINALITY AS call (id, epoch, verb, dead, delay, code, message, failed_in, settle, place)`;

/** Nacks, releases and requeues, an array for each argument. What does not come back is locked, or was not held with this epoch. */
export const SETTLE: Statement = { name: 'orchd_settle', text: endDeliveries(SETTLES, 'SKIP LOCKED') };

/** The same for one job that is locked: it waits for the transaction that may have ended it, for as long as $10 says. */
export const SETTLE_LOCKED: Statement = {
  name: 'orchd_settle_locked',
  text: endDeliveries(`${SETTLES}, (SELECT set_config('lock_timeout', $10, true) OFFSET 0) AS patience`),
};

/** Which of these leases have not ended, as far as others can see; `lasts` is false where their time is over. */
export const HELD: Statement = {
  name: 'orchd_held',
  text: `
SELECT job.id, job.epoch, job.cancel_requested, job.lease_until > ${NOW} AS lasts FROM unnest($1::text[], $2::bigint[]) AS call (id, epoch)
JOIN orchd.job ON job.id = call.id AND job.epoch = call.epoch AND job.lease_until IS NOT NULL`,
};

/** Which of these settles were the last thing that happened to their jobs (R4). */
export const REPEATED_SETTLES: Statement = {
  name: 'orchd_repeated_settles',
  text: `SELECT job.id FROM unnest($1::text[], $2::text[]) AS call (id, settle) JOIN orchd.job ON job.id = call.id AND job.settle = call.settle`,
};

/** Requeues at most $1 jobs whose lease has ended. Several processes may do so at once. */
export const REAP: Statement = {
  name: 'orchd_reap',
  text: endDeliveries(`
  SELECT id, epoch, 'requeue' AS verb, false AS dead, 0 AS delay, 'lease_expired' AS code, $2::text AS message,
    NULL AS failed_in, NULL AS settle, lease_until AS place
  FROM orchd.job WHERE state = 'active' AND lease_until < (SELECT ${NOW}) LIMIT $1 FOR UPDATE SKIP LOCKED`),
};

/**
 * Prolongs leases and adds notes; changes no column that is in an index. The lines of a log come as JSON. What does not come back is locked, or was
 * not held with this epoch.
 */
export const EXTEND: Statement = {
  name: 'orchd_extend',
  text: `
UPDATE orchd.job SET
  lease_until = ${NOW} + call.lease,
  progress = coalesce(call.progress, job.progress),
  log = CASE WHEN call.log IS NULL THEN job.log ELSE (
    SELECT lines[greatest(cardinality(lines) - $6::int + 1, 1):]
    FROM (SELECT job.log || ARRAY(SELECT json_array_elements_text(call.log::json)) AS lines) AS appended
  ) END
FROM (
  SELECT call.* FROM unnest($1::text[], $2::bigint[], $3::bigint[], $4::text[], $5::text[]) AS call (id, epoch, lease, progress, log)
  JOIN orchd.job AS held ON held.id = call.id AND held.epoch = call.epoch AND held.lease_until IS NOT NULL FOR NO KEY UPDATE OF held SKIP LOCKED
) AS call
WHERE job.id = call.id
RETURNING job.id, job.epoch, job.cancel_requested`,
};
