import { describeRefusal, readObject, type Answer, type Refusal } from './answer.js';
import { RetryingClient, type Delivery } from './retrying-client.js';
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
  const refusals = await Promise.all(Array.from({ length: clients }, (_, i) => submitEach(plan, entries, i % options.targets.length)));
  return refusals.find((refusal) => refusal !== undefined);
}

/** Submits one entry at a time, starting at the target `home`, and retries each until it is acknowledged. */
async function submitEach(plan: SubmitPlan, entries: Iterable<LedgerEntry>, home: number): Promise<Refusal | undefined> {
  const { options, ledger, environment, stop } = plan;
  const client = new RetryingClient(options.targets, environment, stop.signal);
  const body = Buffer.from(JSON.stringify({ work_ms: options.workMs, fail_prob: options.failProb, hang_prob: options.hangProb }));
  try {
    for (const entry of entries) {
      const headers = ['content-type', 'application/json', 'idempotency-key', entry.key];
      const delivery = await client.deliver({ method: 'POST', path: '/jobs', headers, body, timeoutMs: SUBMIT_TIMEOUT_MS }, home, {
        sending: (target) => ledger.sent(entry, target),
        failed: (target, fate, reason) => ledger.failed(entry, target, fate, reason),
      });
      if (!delivery) break;
      const refusal = record(ledger, entry, delivery);
      if (!refusal) continue;
      stop.abort('refused');
      return refusal;
    }
    return undefined;
  } finally {
    client.close();
  }
}

/** Records the final response to a submit, and returns the rejection if it is not an acknowledgement. */
function record(ledger: Ledger, entry: LedgerEntry, { answer, target }: Delivery): Refusal | undefined {
  const ack = readAck(answer);
  if (ack) {
    ledger.ackedAs(entry, target, ack);
    return undefined;
  }
  const refusal = describeRefusal(answer);
  // Only a 4xx guarantees that nothing was stored.
  const fate = answer.status >= 400 && answer.status < 500 ? 'refused' : 'unknown';
  ledger.failed(entry, target, fate, `${refusal.status} ${refusal.code}`.trimEnd());
  return refusal;
}

/** The status is 201 for a new job, and 200 if an earlier attempt with the same key stored it. */
function readAck(answer: Answer): { id: string; status: number; state: string } | undefined {
  if (answer.status !== 201 && answer.status !== 200) return undefined;
  const { id, state } = readObject(answer.body) ?? {};
  if (typeof id !== 'string' || id === '') return undefined;
  return { id, status: answer.status, state: typeof state === 'string' ? state : '' };
}
