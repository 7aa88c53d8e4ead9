import { InvalidArgumentError, OrchdError, type CheckedJob, type Lease, type Transaction } from '../../contract/index.js';
import { enqueueOne, type EnqueueReply, type JobRows, type KnownJob } from './enqueue-calls.js';
import { inSchema, type Row } from './postgres-connections.js';
import { encodeJson } from './row-codec.js';
import { isOutsideOfTransaction, transactionError } from './server-errors.js';
import { ASSERT_BEGUN, ENQUEUE_NEW_WITHIN, ENQUEUE_WITHIN, FIND_KNOWN_WITHIN } from './sql/enqueue.js';
import { ACK_WITHIN } from './sql/settle.js';

/** The latest call in each transaction: calls take turns, so that their jobs keep their order. */
const turns = new WeakMap<Transaction, Promise<unknown>>();

/** What is done in a transaction that the application has begun, and will end. Its own statements may come between these, so nothing is ever rolled back. */
export class ApplicationTransaction {
  readonly #transaction: Transaction;
  readonly #schema: string;

  constructor(transaction: Transaction, schema: string) {
    this.#transaction = transaction;
    this.#schema = schema;
  }

  enqueue(jobs: readonly CheckedJob[]): Promise<EnqueueReply> {
    const rows: JobRows = {
      make: async (fresh, areNew) => {
        const made = await this.#run<KnownJob & { outcome?: string }>(areNew ? ENQUEUE_NEW_WITHIN : ENQUEUE_WITHIN, fresh.map(rowOf));
        const outcome = made[0]?.outcome;
        if (outcome === 'busy') throw new OrchdError('storage_busy', 'another transaction has taken the same id or key, and is still open');
        return outcome === 'taken' ? [] : made;
      },
      find: (all) => this.#run(FIND_KNOWN_WITHIN, all.map(rowOf)),
      whyNotFound: 'a job with the same id or key is newer than what your transaction sees: repeat the transaction, or use READ COMMITTED',
    };
    return this.#inTurn(() => enqueueOne(rows, jobs));
  }

  /** Resolves with false, and has changed nothing, when the lease has ended or the job is to be cancelled. */
  async ack({ id, epoch }: Lease, result: string | null): Promise<boolean> {
    return (await this.#inTurn(() => this.#run(ACK_WITHIN, { id, epoch, result }))).length > 0;
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const act = async (): Promise<T> => {
      // Each time: pools hand out the same client again, with or without BEGIN.
      await this.#run(ASSERT_BEGUN).catch((error: unknown) => {
        throw isOutsideOfTransaction(error) ? notBegun() : error;
      });
      return work();
    };
    const turn = (turns.get(this.#transaction) ?? Promise.resolve()).then(act, act);
    turns.set(this.#transaction, turn);
    return turn;
  }

  /** @param value the one argument of the statement, in JSON */
  async #run<R = Row>(text: string, value?: unknown): Promise<R[]> {
    const values = value === undefined ? [] : [encodeJson(value)];
    try {
      const result = (await this.#transaction.query(inSchema(text, this.#schema), values)) as R[] | { rows?: R[] } | undefined;
      return (Array.isArray(result) ? result : result?.rows) ?? [];
    } catch (error) {
      throw transactionError(error);
    }
  }
}

function notBegun(): InvalidArgumentError {
  return new InvalidArgumentError('transaction', 'has not begun: give the client on which you have sent BEGIN, not a pool');
}

function rowOf(job: CheckedJob): object {
  return {
    id: job.id,
    queue: job.queue,
    type: job.type,
    payload: job.payload,
    priority: job.priority,
    dedupe_key: job.dedupeKey,
    fingerprint: job.fingerprint,
    meta: job.meta && JSON.stringify(job.meta),
    max_attempts: job.maxAttempts,
    max_requeues: job.maxRequeues,
    timeout_ms: job.timeoutMs,
    backoff_base: job.backoff.baseMs,
    backoff_cap: job.backoff.capMs,
    delay: job.delayMs,
    instant: job.runAt,
  };
}
