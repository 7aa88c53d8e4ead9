import { describeRefusal, readObject, type Refusal } from './answer.js';
import type { Request } from './connection.js';
import { RetryingClient, type AttemptObserver, type Delivery } from './retrying-client.js';
import { isFinal, type FinalState, type Ledger, type LedgerEntry } from './ledger.js';
import type { Options } from './options.js';
import { sharedController, type Environment } from './environment.js';

export interface Audit {
  readonly done: number;
  readonly dead: number;
  readonly cancelled: number;
  /** Acknowledged jobs whose id is unknown to the service, or was given to two submits. */
  readonly lost: readonly LedgerEntry[];
  /** Jobs that were reported as finished and are now unfinished. */
  readonly undone: readonly LedgerEntry[];
  /** Jobs that were never reported as finished. */
  readonly unfinished: readonly LedgerEntry[];
  /** Jobs that could not be read. */
  readonly unchecked: readonly LedgerEntry[];
  /** The number of failed attempts that were retried. */
  readonly retried: number;
  readonly requeued: number;
  /** The first response that was neither a job nor a 404. */
  readonly refusal: Refusal | undefined;
  /** Whether the service was unreachable at some point during the audit. */
  readonly broken: boolean;
}

export interface AuditPlan {
  readonly options: Options;
  readonly ledger: Ledger;
  readonly environment: Environment;
  /** The audit waits for an unresponsive service until this time. */
  readonly deadlineAt: number;
  /** Aborts when the user interrupts the run. */
  readonly interrupt: AbortSignal;
}

const READ_TIMEOUT_MS = 10_000;
/** After the deadline, the audit continues until no response has arrived for this long. */
const IDLE_LIMIT_MS = 5_000;
/** After an interrupt, the audit stops within this time even if responses still arrive. */
const INTERRUPT_GRACE_MS = 2_000;
const DEADLINE_CHECK_MS = 100;

/** Reads every acknowledged job by its id, `clients` at a time. Each read starts at the target that acknowledged the job. */
export async function auditAll(plan: AuditPlan): Promise<Audit> {
  return new Auditor(plan).run();
}

class Auditor implements AttemptObserver {
  private readonly lost: LedgerEntry[] = [];
  private readonly undone: LedgerEntry[] = [];
  private readonly unfinished: LedgerEntry[] = [];
  private readonly unchecked: LedgerEntry[] = [];
  private readonly finals: Record<FinalState, number> = { done: 0, dead: 0, cancelled: 0 };
  private retried = 0;
  private requeued = 0;
  private refusal: Refusal | undefined;
  private broken = false;
  private answeredAt: number;
  private interruptedAt: number | undefined;
  private readonly giveUp = sharedController();

  constructor(private readonly plan: AuditPlan) {
    this.answeredAt = plan.environment.now();
  }

  async run(): Promise<Audit> {
    const { options, ledger } = this.plan;
    const acked = ledger.entries.filter((entry) => entry.standing === 'acked');
    const queue = acked.values();
    const clients = Math.min(options.clients, acked.length);
    const timer = setInterval(() => this.checkDeadline(), DEADLINE_CHECK_MS);
    try {
      await Promise.all(Array.from({ length: clients }, () => this.client(queue)));
    } finally {
      clearInterval(timer);
    }
    return {
      ...this.finals,
      lost: this.lost,
      undone: this.undone,
      unfinished: this.unfinished,
      unchecked: this.unchecked,
      retried: this.retried,
      requeued: this.requeued,
      refusal: this.refusal,
      broken: this.broken,
    };
  }

  sending(): void {
    // A read changes nothing, so there is nothing to record before it.
  }

  failed(): void {
    this.broken = true;
  }

  private async client(queue: Iterator<LedgerEntry>): Promise<void> {
    const client = new RetryingClient(this.plan.options.targets, this.plan.environment, this.giveUp.signal);
    for (let next = queue.next(); !next.done; next = queue.next()) {
      const entry = next.value;
      const delivery = await client.deliver(readRequest(entry), entry.target, this);
      if (delivery) this.classify(entry, delivery);
      else this.unchecked.push(entry);
    }
    client.close();
  }

  private classify(entry: LedgerEntry, { answer, target }: Delivery): void {
    const { ledger, environment } = this.plan;
    this.answeredAt = environment.now();
    const job = answer.status === 200 ? readObject(answer.body) : undefined;
    if (answer.status === 404 || (job && job.id !== entry.id) || ledger.sharedIds.includes(entry)) {
      ledger.audited(entry, target, { state: 'missing' });
      this.lost.push(entry);
      return;
    }
    if (!job) {
      this.refusal ??= describeRefusal(answer);
      this.unchecked.push(entry);
      return;
    }
    const state = String(job.state);
    const attempts = count(job.attempts);
    const requeues = count(job.requeues);
    const wasFinal = entry.final;
    ledger.audited(entry, target, { state, attempts, requeues });
    if (isFinal(state)) this.finals[state]++;
    else (wasFinal ? this.undone : this.unfinished).push(entry);
    this.requeued += requeues;
    this.retried += state === 'dead' && !diedOfRequeues(job) ? Math.max(0, attempts - 1) : attempts;
  }

  private checkDeadline(): void {
    const { environment, deadlineAt, interrupt } = this.plan;
    const now = environment.now();
    if (interrupt.aborted) this.interruptedAt ??= now;
    const idleLimitAt = Math.max(deadlineAt, this.answeredAt) + IDLE_LIMIT_MS;
    const limit = this.interruptedAt === undefined ? idleLimitAt : this.interruptedAt + INTERRUPT_GRACE_MS;
    if (now >= limit) this.giveUp.abort();
  }
}

function readRequest(entry: LedgerEntry): Request {
  const path = `/jobs/${encodeURIComponent(entry.id ?? '')}`;
  return { method: 'GET', path, headers: null, body: null, timeoutMs: READ_TIMEOUT_MS };
}

function count(value: unknown): number {
  return typeof value === 'number' && Number.isFinite(value) ? value : 0;
}

/**
 * A job is dead either because its last attempt failed, or because it exceeded `max_requeues`. In the first case the last failure was not
 * retried. In the second case every failure was.
 */
function diedOfRequeues(job: Record<string, unknown>): boolean {
  return typeof job.max_requeues === 'number' && count(job.requeues) > job.max_requeues;
}
