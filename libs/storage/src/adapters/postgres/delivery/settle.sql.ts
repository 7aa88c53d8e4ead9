import { LIMITS } from '../../../contract/index.js';
import { SEND_TIMEOUT } from '../connection/session.sql.js';
import {
  asOpaqueResult,
  AWAIT_STANDBY,
  hasState,
  matches,
  NOTIFIED,
  notifyWaiting,
  NOW,
  prepare,
  prepareWithDeadline,
} from '../connection/statement.sql.js';
import { activeJobs } from '../old-snapshots/bookmarks.sql.js';
import { CLEAN_UP_DONE, CLEAN_UP_OWED, OWES_CLEAN_UP } from '../schema/clean-up-marks.js';
import { isComposed } from '../schema/composition-schema.sql.js';
import { JOB_COLUMNS } from '../schema/row-codec.js';

const EARLIER_MESSAGE_LENGTH = 300;

/** An output column that is true if the change to `job` may have left a hint. */
export const IS_COMPOSED = `${isComposed('job')} AS is_composed`;

/** An output column that sends the notification of `job`. The parameter is null, or a JSON object with notifications by job id. */
function notifyAcked(parameter: string, condition = 'true'): string {
  const notification = `${parameter}::jsonb -> job.id`;
  return `CASE WHEN ${notification} IS NOT NULL AND ${condition} THEN pg_notify(${notification} ->> 0, ${notification} ->> 1) END AS notified`;
}

const AWAITS_CLEAN_UP = `(job.cancel_requested AND ${OWES_CLEAN_UP})`;
const IS_CANCELLED = `(job.cancel_requested OR ${OWES_CLEAN_UP})`;
/** A clean-up has no result, so this identifies a repeat of its ack (R4). */
const RESULT_DIGEST = 'hashtextextended(call.result, 0)::text';

const APPLY_ACK = `UPDATE orchd.job SET
  state = CASE WHEN ${IS_CANCELLED} THEN 'cancelled' ELSE 'done' END,
  result = CASE WHEN ${IS_CANCELLED} THEN NULL ELSE call.result END,
  emptied = CASE WHEN remove AND NOT ${IS_CANCELLED} THEN true END,
  starts = least(starts, ${CLEAN_UP_DONE}), settle = CASE WHEN ${OWES_CLEAN_UP} THEN ${RESULT_DIGEST} END,
  finished_at = ${NOW}, turn = nextval('orchd.tick'), lease_until = NULL`;

const lockTimeout = (parameter: string): string => `(SELECT set_config('lock_timeout', ${parameter}, true) OFFSET 0) AS timeout`;

/**
 * Takes one array per argument, and then how long to wait for a lock. A job is missing from the result if it is not held with this epoch, or
 * must be released to clean up.
 */
export const ACK = prepareWithDeadline('orchd_ack').as(`
${APPLY_ACK}
FROM unnest($1::text[], $2::bigint[], $3::text[], $4::boolean[]) AS call (id, epoch, result, remove), ${lockTimeout('$5')}
-- Testing the state instead of lease_until would use the index of active jobs, which is full of jobs that have just finished.
WHERE ${matches('job.id', 'call.id')} AND job.epoch = call.epoch AND job.lease_until IS NOT NULL AND NOT ${AWAITS_CLEAN_UP}
RETURNING job.id, job.cancel_requested, ${IS_COMPOSED}, ${notifyAcked('$6', 'NOT job.cancel_requested')}, ${SEND_TIMEOUT}`);

/**
 * The part of a claim that acks jobs, if `condition` holds. Their ids, epochs, results and notifications are the four parameters from
 * number `first` on. A claim must not wait for a lock, so this skips the jobs that are locked or that need the trigger. {@link ACK} settles
 * those, and reports lost leases.
 */
export const ackPlain = (first: number, condition = 'true'): string => `
acked AS (
  UPDATE orchd.job SET state = 'done', result = call.result, finished_at = ${NOW}, turn = nextval('orchd.tick'), lease_until = NULL
  FROM (
    SELECT call.id, call.result FROM unnest($${first}::text[], $${first + 1}::bigint[], $${first + 2}::text[]) AS call (id, epoch, result)
    JOIN orchd.job AS held ON ${matches('held.id', 'call.id')} AND held.epoch = call.epoch AND held.lease_until IS NOT NULL
    WHERE ${condition} AND NOT held.cancel_requested AND held.starts <> ${CLEAN_UP_OWED}
      AND NOT ${isComposed('held')} AND coalesce(held.emptied, held.remove_on_done) IS NOT TRUE
    FOR NO KEY UPDATE OF held SKIP LOCKED
  ) AS call
  WHERE ${matches('job.id', 'call.id')} RETURNING job.id, ${notifyAcked(`$${first + 3}`)}
)`;

/** The cheap path of an ack with removal. It skips the jobs that need the trigger or a record, and {@link ACK} settles those. */
export const ACK_AND_DELETE = prepareWithDeadline('orchd_ack_and_delete').as(`
DELETE FROM orchd.job USING unnest($1::text[], $2::bigint[]) AS call (id, epoch), ${lockTimeout('$3')}
WHERE ${matches('job.id', 'call.id')} AND job.epoch = call.epoch AND job.lease_until IS NOT NULL
  AND NOT ${IS_CANCELLED} AND job.dedupe_key IS NULL AND NOT ${isComposed('job')}
RETURNING job.id, ${notifyAcked('$4')}, ${SEND_TIMEOUT}`);

/**
 * Completes the job in $1 (JSON) in the application's transaction. It returns no row if the lease was lost or the job is being cancelled. The
 * job stays locked until the transaction ends, and renewals, settlements and the reaper skip it meanwhile. If the job leaves a hint, a waiting
 * worker is notified, and its claim reconciles.
 */
export const ACK_WITHIN = `
WITH call AS MATERIALIZED (SELECT * FROM json_to_record($1::text::json) AS call (id text, epoch bigint, result text, remove boolean)),
done AS (
  ${APPLY_ACK}
  FROM call WHERE job.id = call.id AND job.epoch = call.epoch AND job.lease_until IS NOT NULL AND NOT job.cancel_requested
  RETURNING job.id, job.queue, ${IS_COMPOSED}
),
${notifyWaiting('done WHERE is_composed')}
${asOpaqueResult(`SELECT id, ${NOTIFIED} FROM done`)}`;

/** Returns the acks that were already applied (R4). */
export const REPEATED_ACKS = prepare('orchd_repeated_acks', 'worker').as(`
SELECT job.id, ${AWAIT_STANDBY} FROM unnest($1::text[], $2::bigint[], $3::text[]) AS call (id, epoch, result)
JOIN orchd.job ON ${matches('job.id', 'call.id')} AND job.epoch = call.epoch AND CASE job.starts
  WHEN ${CLEAN_UP_DONE} THEN job.settle IS NOT DISTINCT FROM ${RESULT_DIGEST}
  ELSE ${hasState('done')} AND (job.result IS NOT DISTINCT FROM call.result OR job.emptied) END`);

/** A nack or a release that precedes a clean-up acts as a release without a delay (R41). */
function unlessReleased(column: string, otherwise = 'NULL'): string {
  return `CASE WHEN ${AWAITS_CLEAN_UP} AND verb <> 'requeue' THEN ${otherwise} ELSE ${column} END AS ${column}`;
}

/**
 * Ends deliveries that did not succeed. `calls` selects id, epoch, verb, dead, delay, code, message, failed_in, settle, waits, remove,
 * signal, seen and place, which is the order in which the calls are applied.
 */
function endDeliveries(calls: string, onLocked: 'SKIP LOCKED' | '' = '', from = 'ended', columns = 'job.id, job.state, job.queue'): string {
  return `
WITH calls AS MATERIALIZED (${calls}),
held AS MATERIALIZED (
  SELECT calls.id, calls.settle, message, failed_in, seen, place, ${unlessReleased('verb', `'release'`)},
    ${['dead', 'delay', 'code', 'waits', 'signal'].map((column) => unlessReleased(column)).join(', ')},
    remove AND NOT ${OWES_CLEAN_UP} AS remove, job.cancel_requested AND NOT ${OWES_CLEAN_UP} AS cancel_requested,
    job.attempts, job.max_attempts, job.requeues, job.max_requeues, job.backoff_base, job.backoff_cap
  FROM calls JOIN orchd.job ON ${matches('job.id', 'calls.id')} AND job.epoch = calls.epoch AND job.lease_until IS NOT NULL
  ORDER BY place FOR UPDATE OF job ${onLocked}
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
      WHEN requeues < 2 THEN 0 -- The first two requeues are probably not the job's fault (R6).
      ELSE round(least(backoff_cap, backoff_base * 2 ^ least(requeues, 64)) * (1 + random() / 2))::bigint
    END AS wait
  ) AS backoff
  ORDER BY place
),
ended AS (
  UPDATE orchd.job SET
    state = next, turn = decided.turn, lease_until = NULL, settle = decided.settle, cancel_requested = decided.cancel_requested,
    waits_for = CASE
      WHEN waits = 'children' AND next = 'delayed' THEN waits
      WHEN waits = 'hold' AND next <> 'cancelled' AND grp IS NOT NULL THEN waits
    END,
    emptied = CASE WHEN remove AND next = 'dead' THEN true END,
    awaited_signal = CASE WHEN next = 'delayed' THEN signal END, signals_seen = seen,
    epoch = CASE verb WHEN 'requeue' THEN nextval('orchd.tick') ELSE job.epoch END,
    attempts = job.attempts + (verb = 'nack' AND next <> 'cancelled')::int,
    requeues = job.requeues + (verb = 'requeue' AND next <> 'cancelled')::int,
    releases = releases + (verb = 'release' AND next <> 'cancelled')::int,
    -- A job that is released or requeued without a delay has been due all along.
    run_at = CASE WHEN next = 'delayed' OR (next = 'ready' AND verb = 'nack') THEN now + wait ELSE run_at END,
    finished_at = CASE WHEN next IN ('dead', 'cancelled') THEN now END,
    earlier_errors = CASE WHEN code IS NULL OR error_code IS NULL THEN earlier_errors ELSE (
      SELECT errors[greatest(cardinality(errors) - ${LIMITS.earlierErrors - 1}, 1):]
      FROM (SELECT earlier_errors || concat_ws(chr(9), error_at, error_code, coalesce(error_place, ''), left(error_message, ${EARLIER_MESSAGE_LENGTH})) AS errors) AS appended
    ) END,
    error_code = coalesce(code, error_code),
    error_message = CASE WHEN code IS NULL THEN error_message ELSE message END,
    error_place = CASE WHEN code IS NULL THEN error_place ELSE failed_in END,
    error_at = CASE WHEN code IS NULL THEN error_at ELSE now END
  FROM decided WHERE ${matches('job.id', 'decided.id')}
  RETURNING ${columns}, ${IS_COMPOSED}
),
${notifyWaiting(`ended WHERE state IN ('ready', 'delayed')`)}
SELECT *, ${NOTIFIED}, ${SEND_TIMEOUT} FROM ${from}`;
}

const SETTLES = `
  SELECT call.* FROM unnest($1::text[], $2::bigint[], $3::text[], $4::boolean[], $5::bigint[], $6::text[], $7::text[], $8::text[], $9::text[], $10::text[], $11::boolean[],
    $12::text[], $13::smallint[])
    WITH ORDINALITY AS call (id, epoch, verb, dead, delay, code, message, failed_in, settle, waits, remove, signal, seen, place)`;

/** Applies nacks, releases and requeues, with one array per argument. It skips jobs that are locked or are not held with this epoch. */
export const SETTLE = prepareWithDeadline('orchd_settle').as(endDeliveries(SETTLES, 'SKIP LOCKED'));

/** Like {@link SETTLE}, but waits up to $14 for the transaction that has locked the job and may have completed it. */
export const SETTLE_LOCKED = prepare('orchd_settle_locked', 'worker').as(endDeliveries(`${SETTLES}, ${lockTimeout('$14')}`));

/** Returns the leases that are still held according to committed data. `lasts` is false for those that have expired. */
export const HELD = prepare('orchd_held', 'worker').as(`
SELECT job.id, job.epoch, job.cancel_requested, job.lease_until > ${NOW} AS lasts FROM unnest($1::text[], $2::bigint[]) AS call (id, epoch)
JOIN orchd.job ON ${matches('job.id', 'call.id')} AND job.epoch = call.epoch AND job.lease_until IS NOT NULL`);

/** Returns the settlements that were already applied and are still the latest change to their job (R4). */
export const REPEATED_SETTLES = prepare('orchd_repeated_settles', 'worker').as(`
SELECT job.id, ${AWAIT_STANDBY} FROM unnest($1::text[], $2::text[]) AS call (id, settle) JOIN orchd.job ON ${matches('job.id', 'call.id')} AND job.settle = call.settle`);

/** Only a death notice needs the payload, and it leaves out a large one too. */
const REAPED_PAYLOAD = `CASE WHEN job.state = 'dead' AND octet_length(job.payload) <= ${2 ** 20} THEN job.payload ELSE 'null' END AS payload`;

const NEXT_EXPIRY = `(SELECT ${NOW} AS reaped_at, min(lease_until) AS next_expiry_at FROM ${activeJobs('lease_until', '$3')}) AS leases`;

/**
 * Requeues up to $1 jobs whose lease expired before $4, from the bookmarks $3. Several processes can run it at once. It always returns a row with
 * the server's time and the earliest expiry of a lease. The jobs are returned as they were before the trigger removed any of them.
 */
export const REAP = prepare('orchd_reap', 'worker').as(
  endDeliveries(
    `
  SELECT id, epoch, 'requeue' AS verb, false AS dead, 0 AS delay, 'lease_expired' AS code, $2::text AS message,
    nullif(left(regexp_replace(holder, '[[:cntrl:]]', ' ', 'g'), ${LIMITS.placeBytes}), '') AS failed_in,
    NULL AS settle, NULL AS waits, false AS remove, NULL AS signal, NULL::smallint AS seen, lease_until AS place
  FROM ${activeJobs('id, epoch, holder, lease_until', '$3', `AND lease_until < (SELECT least(${NOW}, $4::bigint)) LIMIT $1 FOR UPDATE SKIP LOCKED`)} LIMIT $1`,
    '',
    `${NEXT_EXPIRY} LEFT JOIN ended ON true`,
    JOB_COLUMNS.replace('job.payload', REAPED_PAYLOAD),
  ),
);

/**
 * Renews leases, and stores progress and log lines (as JSON). It changes no indexed column, which allows HOT updates. A job is missing from the
 * result if it is locked or is not held with this epoch.
 */
export const EXTEND = prepare('orchd_extend', 'worker').as(`
UPDATE orchd.job SET
  lease_until = ${NOW} + call.lease,
  progress = coalesce(call.progress, job.progress),
  log = CASE WHEN call.log IS NULL THEN job.log ELSE (
    SELECT lines[greatest(cardinality(lines) - $6::int + 1, 1):]
    FROM (SELECT job.log || ARRAY(SELECT json_array_elements_text(call.log::json)) AS lines) AS appended
  ) END
FROM (
  SELECT call.* FROM unnest($1::text[], $2::bigint[], $3::bigint[], $4::text[], $5::text[]) AS call (id, epoch, lease, progress, log)
  JOIN orchd.job AS held ON ${matches('held.id', 'call.id')} AND held.epoch = call.epoch AND held.lease_until IS NOT NULL FOR NO KEY UPDATE OF held SKIP LOCKED
) AS call
WHERE ${matches('job.id', 'call.id')}
RETURNING job.id, job.epoch, job.cancel_requested, ${SEND_TIMEOUT}`);
