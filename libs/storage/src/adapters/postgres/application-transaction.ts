import { InvalidArgumentError, OrchdError, type CheckedJob, type Lease, type Transaction } from '../../contract/index.js';
import { enqueueOne, type EnqueueReply, type JobRows, type KnownJob } from './enqueue-calls.js';
import { newJobRow } from './row-codec.js';
import { isOutsideTransaction, transactionError } from './server-errors.js';
import { ASSERT_IN_TRANSACTION, ENQUEUE_NEW_WITHIN, ENQUEUE_WITHIN, FIND_KNOWN_WITHIN } from './sql/enqueue.js';
import { ACK_WITHIN } from './sql/settle.js';
import { inSchema, RESULT_PREFIX } from './sql/statement.js';
import { encodeJson, encodeText } from './text-codec.js';

/** The latest call in each transaction. Calls run one at a time, so that their jobs keep their order. */
const latestCalls = new WeakMap<Transaction, Promise<unknown>>();

/**
 * Enqueues and completes jobs in a transaction that the application owns. The application's statements may be interleaved with these, so this
 * class never rolls anything back.
 */
export class ApplicationTransaction {
  readonly #transaction: Transaction;
  readonly #schema: string;

  constructor(transaction: Transaction, schema: string) {
    this.#transaction = transaction;
    this.#schema = schema;
  }

  enqueue(jobs: readonly CheckedJob[]): Promise<EnqueueReply> {
    const rows: JobRows = {
      insert: async (fresh, areNew) => {
        const sql = areNew ? ENQUEUE_NEW_WITHIN : ENQUEUE_WITHIN;
        const inserted = await this.#select<KnownJob & { outcome?: string }>(sql, fresh.map(newJobRow));
        const outcome = inserted[0]?.outcome;
        if (outcome === 'busy') throw new OrchdError('storage_busy', 'another open transaction is using the same id or key');
        return outcome === 'taken' ? [] : inserted;
      },
      find: (all) => this.#select(FIND_KNOWN_WITHIN, all.map(newJobRow)),
      whyNotFound: "a job with the same id or key is newer than your transaction's snapshot: retry the transaction, or use READ COMMITTED",
    };
    return this.#inOrder(() => enqueueOne(rows, jobs));
  }

  /** Resolves with false, and changes nothing, if the lease was lost or the job is being cancelled. */
  async ack({ id, epoch }: Lease, result: string | null): Promise<boolean> {
    return (await this.#inOrder(() => this.#select(ACK_WITHIN, { id, epoch, result: result && encodeText(result) }))).length > 0;
  }

  #inOrder<T>(work: () => Promise<T>): Promise<T> {
    const run = async (): Promise<T> => {
      // This is checked for every call, because a pool returns the same client object again, with or without a transaction.
      await this.#query(ASSERT_IN_TRANSACTION, []).catch((error: unknown) => {
        if (!isOutsideTransaction(error)) throw error;
        throw new InvalidArgumentError('transaction', 'has not begun: pass the client on which you ran BEGIN, not a pool');
      });
      return work();
    };
    const call = (latestCalls.get(this.#transaction) ?? Promise.resolve()).then(run, run);
    latestCalls.set(this.#transaction, call);
    return call;
  }

  /** Runs a statement that ends in `asOpaqueResult`. Its column is read by position, because an ORM may have renamed it. */
  async #select<R>(sql: string, argument: unknown): Promise<R[]> {
    const result = (await this.#query(sql, [encodeJson(argument)])) as object[] | { rows?: object[] } | undefined;
    const [row = {}] = (Array.isArray(result) ? result : result?.rows) ?? [];
    const text = String(Object.values(row)[0]);
    if (text.startsWith(RESULT_PREFIX)) return JSON.parse(text.slice(RESULT_PREFIX.length)) as R[];
    throw new InvalidArgumentError('transaction', 'query() must resolve with the rows or with { rows }; roll this transaction back');
  }

  async #query(sql: string, values: unknown[]): Promise<unknown> {
    const text = inSchema(sql, this.#schema);
    try {
      return await this.#transaction.query(text, values);
    } catch (error) {
      throw transactionError(error, text);
    }
  }
}
