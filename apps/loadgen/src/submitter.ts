import { describeRefusal, readObject, type Answer, type Refusal } from './answer.js';
import type { Request } from './connection.js';
import { RetryingClient, type AttemptObserver, type Fate } from './retrying-client.js';
import type { Ledger, LedgerEntry } from './ledger.js';
import type { Options } from './options.js';
import type { Environment } from './environment.js';

export interface SubmitPlan {
  readonly options: Options;
  readonly ledger: Ledger;
  readonly environment: Environment;
  /** Stops the submits. Entries that are in flight at that moment stay `unknown`. */
  readonly stop: AbortController;
}

/** A request that takes longer is abandoned and retried with the same key. */
const SUBMIT_TIMEOUT_MS = 15_000;

/**
 * Submits every entry of the ledger, `clients` at a time, spread evenly across the targets. Resolves when all are acknowledged or the run
 * is stopped. If a submit is rejected permanently, it resolves with that rejection.
 */
export async function submitAll(plan: SubmitPlan): Promise<Refusal | undefined> {
  const { options, ledger } = plan;
  const entries = ledger.entries.values();
  const clients = Math.min(options.clients, options.jobs);
  const submitters = Array.from({ length: clients }, (_, i) => new Submitter(plan, i % options.targets.length));
  const refusals = await Promise.all(submitters.map((submitter) => submitter.drain(entries)));
  return refusals.find((refusal) => refusal !== undefined);
}

/** A client that submits one entry at a time, and retries each until it is acknowledged. */
class Submitter implements AttemptObserver {
  private readonly client: RetryingClient;
  private readonly body: Buffer;
  private entry: LedgerEntry | undefined;

  constructor(
    private readonly plan: SubmitPlan,
    private readonly home: number,
  ) {
    const { options, environment, stop } = plan;
    this.client = new RetryingClient(options.targets, environment, stop.signal);
    this.body = Buffer.from(JSON.stringify({ work_ms: options.workMs, fail_prob: options.failProb, hang_prob: options.hangProb }));
  }

  async drain(entries: Iterator<LedgerEntry>): Promise<Refusal | undefined> {
    const { stop } = this.plan;
    try {
      for (let next = entries.next(); !next.done && !stop.signal.aborted; next = entries.next()) {
        const refusal = await this.submit(next.value);
        if (!refusal) continue;
        stop.abort('refused');
        return refusal;
      }
      return undefined;
    } finally {
      this.client.close();
    }
  }

  sending(target: number): void {
    if (this.entry) this.plan.ledger.sent(this.entry, target);
  }

  failed(target: number, fate: Fate, reason: string): void {
    if (this.entry) this.plan.ledger.failed(this.entry, target, fate, reason);
  }

  private async submit(entry: LedgerEntry): Promise<Refusal | undefined> {
    this.entry = entry;
    const delivery = await this.client.deliver(this.request(entry.key), this.home, this);
    if (!delivery) return undefined;
    const { answer, target } = delivery;
    const ack = readAck(answer);
    if (ack) {
      this.plan.ledger.ackedAs(entry, target, ack);
      return undefined;
    }
    const refusal = describeRefusal(answer);
    // Only a 4xx guarantees that nothing was stored.
    const fate = answer.status >= 400 && answer.status < 500 ? 'refused' : 'unknown';
    this.plan.ledger.failed(entry, target, fate, `${refusal.status} ${refusal.code}`.trimEnd());
    return refusal;
  }

  private request(key: string): Request {
    return {
      method: 'POST',
      path: '/jobs',
      headers: ['content-type', 'application/json', 'idempotency-key', key],
      body: this.body,
      timeoutMs: SUBMIT_TIMEOUT_MS,
    };
  }
}

/** The status is 201 for a new job, and 200 if an earlier attempt with the same key stored it. */
function readAck(answer: Answer): { id: string; status: number; state: string } | undefined {
  if (answer.status !== 201 && answer.status !== 200) return undefined;
  const { id, state } = readObject(answer.body) ?? {};
  if (typeof id !== 'string' || id === '') return undefined;
  return { id, status: answer.status, state: typeof state === 'string' ? state : '' };
}
