import { jobTakesNoSignals, OrchdError, tooManySignals } from '../../../contract/index.js';
import type { CheckedSignalQuery, JobState, NewSignal, StoredSignal } from '../../../contract/index.js';
import type { LockWaits } from '../connection/lock-waits.js';
import type { Run } from '../connection/postgres-connections.js';
import { asOpaqueResult, AWAIT_STANDBY, NOTIFIED, notifyWaiting, prepare } from '../connection/statement.sql.js';
import { hasSignalName } from '../schema/signal-functions.sql.js';
import { decodeText, encodeJson, encodeText } from '../schema/text-codec.js';
import type { Reconcile } from './reconciler.js';

/** What the function `send_signal` returns. */
export type SignalOutcome = 'stored' | 'repeated' | 'missing' | 'full' | 'busy' | JobState;

/** A signal as the statements take it. */
export interface SignalCall extends NewSignal {
  readonly id: string;
}

const CALL = 'json_to_record($1::text::json) AS call (id text, name text, key text, text text)';

/** Sends the signal in $1 (JSON). $2 is how long to wait for a transaction that has used the same key. */
export const SEND_SIGNAL = prepare('orchd_send_signal', 'write').as(`
SELECT orchd.send_signal(id, name, key, text, true, false) AS outcome, ${AWAIT_STANDBY}
FROM (SELECT set_config('lock_timeout', $2, true) OFFSET 0) AS timeout, ${CALL}`);

/** Like {@link SEND_SIGNAL}, in the application's transaction. After the commit, a waiting worker is notified, and its claim reconciles. */
export const SEND_SIGNAL_WITHIN = `
WITH sent AS MATERIALIZED (SELECT id, orchd.send_signal(id, name, key, text, false, key IS NOT NULL) AS outcome FROM ${CALL}),
${notifyWaiting(`orchd.job WHERE id = (SELECT id FROM sent WHERE outcome = 'stored')`)}
${asOpaqueResult(`SELECT outcome, ${NOTIFIED} FROM sent`)}`;

/** Lists up to $5 signals of job $1, except those in $4. $2 is the name and $3 the seq, and both may be null. $6 omits the values. */
export const LIST_SIGNALS = prepare('orchd_list_signals', 'read').as(`
SELECT name, seq, at, CASE WHEN $6 THEN '' ELSE text END AS text FROM orchd.saved
WHERE job_id = $1 AND job_created_at = (SELECT created_at FROM orchd.job WHERE id = $1 AND emptied IS NULL) AND kind = 'signals'
  AND ($2::text IS NULL OR ${hasSignalName('$2')}) AND ($3::bigint IS NULL OR seq = $3) AND seq <> ALL ($4::bigint[])
ORDER BY seq LIMIT $5`);

/** The reverse of `signalRowName`. */
const ROW_NAME = /^(\S+) (?:key (.*))?/s;

export function signalCall(id: string, { name, key, text }: NewSignal): SignalCall {
  return { id, name, key: key && encodeText(key), text: encodeText(text) };
}

/** Returns false for a repeat, and throws if the signal was rejected. */
export function wasStored(id: string, outcome: SignalOutcome): boolean {
  if (outcome === 'stored' || outcome === 'repeated') return outcome === 'stored';
  if (outcome === 'missing') throw new OrchdError('not_found', `there is no job ${id}`);
  if (outcome === 'full') throw tooManySignals(id);
  if (outcome === 'busy') throw new OrchdError('storage_busy', 'a concurrent transaction has sent a signal with the same name and key');
  throw jobTakesNoSignals({ id, state: outcome });
}

export class SignalCalls {
  constructor(
    private readonly run: Run,
    private readonly locks: LockWaits,
    private readonly reconcile: Reconcile,
  ) {}

  async send(call: SignalCall): Promise<SignalOutcome> {
    const json = encodeJson(call);
    const [row] = await this.locks.run((lockTimeout) => this.run<{ outcome: SignalOutcome }>(SEND_SIGNAL, [json, lockTimeout]));
    if (row!.outcome === 'stored') await this.reconcile();
    return row!.outcome;
  }

  async list(id: string, { name, seq, except, limit, brief }: CheckedSignalQuery): Promise<StoredSignal[]> {
    const rows = await this.run<Omit<StoredSignal, 'key'>>(LIST_SIGNALS, [id, name, seq, except, limit, brief]);
    return rows.map((row) => {
      const [, signalName, key] = ROW_NAME.exec(row.name)!;
      return { ...row, name: signalName!, key: key === undefined ? null : decodeText(key), text: decodeText(row.text) };
    });
  }
}
