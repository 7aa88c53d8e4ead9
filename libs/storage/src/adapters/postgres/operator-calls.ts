import { InvalidArgumentError, LIMITS, OrchdError, tooManySchedules } from '../../contract/index.js';
import type {
  ChildCounts,
  ErrorCode,
  JobRecord,
  PrunePolicy,
  ScheduleChange,
  ScheduleQuery,
  ScheduleRecord,
} from '../../contract/index.js';
import type { JobRow } from './job-fields.js';
import type { LockWaits } from './lock-waits.js';
import type { Run } from './postgres-connections.js';
import type { Reconcile } from './reconciler.js';
import { decodeJob } from './row-codec.js';
import { GET_BY_KEY } from './sql/composition.js';
import { CANCEL, FORGET, GET_REPLICATED, PAUSE, PROMOTE_ONE, PRUNE, REDRIVE, RESUME } from './sql/operate.js';
import { GET } from './sql/read.js';
import { CHANGE_SCHEDULE, FIND_SCHEDULES } from './sql/schedules.js';
import type { Statement } from './sql/statement.js';
import { decodeText, encodeText } from './text-codec.js';

/** The calls that need no lease: actions on single jobs, pausing, pruning and schedules. */
export class OperatorCalls {
  constructor(
    private readonly run: Run,
    private readonly locks: LockWaits,
    private readonly reconcile: Reconcile,
  ) {}

  async get(id: string): Promise<JobRecord | null> {
    const [row] = await this.run<JobRow & { children: string | null }>(GET, [id]);
    if (row === undefined) return null;
    if (row.children === null) return decodeJob(row);
    const counted = JSON.parse(row.children) as Partial<ChildCounts>;
    return { ...decodeJob(row), children: { open: 0, done: 0, dead: 0, cancelled: 0, ...counted } };
  }

  async getByKey(type: string, key: string): Promise<JobRecord | null> {
    // A job from an application's transaction may not have received its key yet.
    await this.reconcile();
    return this.#job(GET_BY_KEY, type, encodeText(key));
  }

  async cancel(id: string): Promise<JobRecord> {
    const job = await this.locks.run((lockTimeout) => this.#job(CANCEL, id, lockTimeout));
    return job ?? this.#reject(id, 'already_finished', (state) => `is already ${state}`);
  }

  async promote(id: string): Promise<JobRecord> {
    const job = (await this.#makeDue(PROMOTE_ONE, id)) ?? (await this.#job(GET_REPLICATED, id));
    if (job === null) throw notFound(id);
    if (job.finishedAt !== null) throw new OrchdError('already_finished', `job ${id} is already ${job.state}`);
    return job;
  }

  async redrive(id: string): Promise<JobRecord> {
    return (await this.#makeDue(REDRIVE, id)) ?? this.#reject(id, 'not_dead', (state) => `is ${state}, not dead`);
  }

  async forget(id: string): Promise<JobRecord> {
    const job = await this.locks.run((lockTimeout) => this.#job(FORGET, id, lockTimeout));
    return job ?? this.#reject(id, 'not_finished', (state) => `is ${state}`);
  }

  async pause(queue: string): Promise<void> {
    const [row] = await this.run<{ paused: boolean }>(PAUSE, [queue]);
    if (!row!.paused)
      throw new InvalidArgumentError('queue', `cannot be paused: the limit of ${LIMITS.pausedQueues} paused queues is reached`);
  }

  async resume(queue: string): Promise<void> {
    await this.run(RESUME, [queue]);
  }

  async prune({ keepFinishedMs, keepFinished, keepDeadMs }: PrunePolicy): Promise<number> {
    return (await this.run(PRUNE, [keepFinishedMs, keepFinished, keepDeadMs])).length;
  }

  async schedules({ name, dueBy }: ScheduleQuery): Promise<ScheduleRecord[]> {
    const rows = await this.run<ScheduleRecord>(FIND_SCHEDULES, [name ?? null, dueBy ?? null]);
    return rows.map((row) => ({ ...row, text: decodeText(row.text) }));
  }

  async changeSchedule({ name, expected, next }: ScheduleChange): Promise<boolean> {
    const values = [name, expected && encodeText(expected), next && encodeText(next.text), next?.dueAt ?? null];
    const [row] = await this.run<{ changed: boolean; too_many: boolean }>(CHANGE_SCHEDULE, values);
    if (row!.too_many) throw tooManySchedules();
    return row!.changed;
  }

  async #job(statement: Statement, ...values: string[]): Promise<JobRecord | null> {
    const [row] = await this.run<JobRow>(statement, values);
    if (row?.is_composed) await this.reconcile();
    return row === undefined ? null : decodeJob(row);
  }

  /** The trigger may change a composed job again after the statement has returned it, so such a job is read a second time. */
  async #makeDue(statement: Statement, id: string): Promise<JobRecord | null> {
    const [row] = await this.run<JobRow>(statement, [id]);
    if (!row?.is_composed) return row === undefined ? null : decodeJob(row);
    await this.reconcile();
    // The change is committed, so the call succeeds even if this read fails or a worker has already finished the job.
    const job = await this.#job(GET, id).catch(() => null);
    return job?.finishedAt === null ? job : decodeJob(row);
  }

  /** Explains why a statement changed no row: the job does not exist, or its state does not allow the change. */
  async #reject(id: string, code: ErrorCode, problem: (state: string) => string): Promise<never> {
    const job = await this.get(id);
    throw job === null ? notFound(id) : new OrchdError(code, `job ${id} ${problem(job.state)}`);
  }
}

function notFound(id: string): OrchdError {
  return new OrchdError('not_found', `there is no job ${id}`);
}
