import { describeRefusal, readObject, type Refusal } from './answer.js';
import type { Request } from './connection.js';
import { RetryingClient, type Delivery } from './retrying-client.js';
import { isFinal, type Ledger, type LedgerEntry } from './ledger.js';
import type { Options } from './options.js';
import { sharedController, type Environment } from './environment.js';

export interface Audit {
  done: number;
  dead: number;
  cancelled: number;
  /** Acknowledged jobs whose id is unknown to the service, or was given to two submits. */
  lost: LedgerEntry[];
  /** Jobs that were reported as finished and are now unfinished. */
  undone: LedgerEntry[];
  /** Jobs that were never reported as finished. */
  unfinished: LedgerEntry[];
  /** Jobs that could not be read. */
  unchecked: LedgerEntry[];
  retried: number;
  requeued: number;
  /** The first response that was neither a job nor a 404. */
  refusal?: Refusal;
  /** Whether the service was unreachable at some point during the audit. */
  broken: boolean;
}

export interface AuditPlan {
  readonly options: Options;
  readonly ledger: Ledger;
  readonly environment: Environment;
  /** The audit waits for an unresponsive service until this time. */
  readonly deadlineAt: number;
  /** Aborts when the user interrupts the run. */
  readonly interrupt: AbortSignal;
  /** A trial is not recorded in the ledger. */
  readonly isTrial?: boolean;
}

const READ_TIMEOUT_MS = 10_000;
/** After the deadline, the audit continues until no response has arrived for this long. */
const IDLE_LIMIT_MS = 5_000;
/** After an interrupt, the audit stops within this time even if responses still arrive. */
const INTERRUPT_GRACE_MS = 2_000;
const DEADLINE_CHECK_MS = 100;

/** Reads every acknowledged job by its id, `clients` at a time. Each read starts at the target that acknowledged the job. */
export async function auditAll(plan: AuditPlan): Promise<Audit> {
  const { options, ledger, environment, deadlineAt, interrupt } = plan;
  const counts = { done: 0, dead: 0, cancelled: 0, retried: 0, requeued: 0 };
  const audit: Audit = { ...counts, lost: [], undone: [], unfinished: [], unchecked: [], broken: false };
  const acked = ledger.entries.filter((entry) => entry.standing === 'acked');
  const queue = acked.values();
  const giveUp = sharedController();
  let answeredAt = environment.now();
  let interruptedAt: number | undefined;

  const readAll = async (): Promise<void> => {
    const client = new RetryingClient(options.targets, environment, giveUp.signal);
    for (const entry of queue) {
      const path = `/jobs/${encodeURIComponent(entry.id ?? '')}`;
      const request: Request = { method: 'GET', path, headers: null, body: null, timeoutMs: READ_TIMEOUT_MS };
      const delivery = await client.deliver(request, entry.target, { failed: () => (audit.broken = true) });
      if (delivery) {
        answeredAt = environment.now();
        classify(audit, plan, entry, delivery);
      } else audit.unchecked.push(entry);
    }
    client.close();
  };
  const timer = setInterval(() => {
    const now = environment.now();
    if (interrupt.aborted) interruptedAt ??= now;
    const limit = interruptedAt === undefined ? Math.max(deadlineAt, answeredAt) + IDLE_LIMIT_MS : interruptedAt + INTERRUPT_GRACE_MS;
    if (now >= limit) giveUp.abort();
  }, DEADLINE_CHECK_MS);
  await Promise.all(Array.from({ length: Math.min(options.clients, acked.length) }, readAll)).finally(() => clearInterval(timer));
  return audit;
}

function classify(audit: Audit, { ledger, isTrial }: AuditPlan, entry: LedgerEntry, { answer, target }: Delivery): void {
  const job = answer.status === 200 ? readObject(answer.body) : undefined;
  if (answer.status === 404 || (job && job.id !== entry.id) || ledger.sharedIds.includes(entry)) {
    if (!isTrial) ledger.audited(entry, target, { state: 'missing' });
    audit.lost.push(entry);
    return;
  }
  if (!job) {
    audit.refusal ??= describeRefusal(answer);
    audit.unchecked.push(entry);
    return;
  }
  const state = String(job.state);
  const attempts = count(job.attempts);
  const requeues = count(job.requeues);
  const wasFinal = entry.final;
  if (!isTrial) ledger.audited(entry, target, { state, attempts, requeues });
  if (isFinal(state)) audit[state]++;
  else (wasFinal ? audit.undone : audit.unfinished).push(entry);
  audit.requeued += requeues;
  audit.retried += state === 'dead' && !diedOfRequeues(job) ? Math.max(0, attempts - 1) : attempts;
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
