// The worker's side of a retry from a step.
import { hasCode, LIMITS, type JobRecord, type SavedPage, type StorageAdapter } from '@orchd/storage/core';
import { RETRY_FROM_SIGNAL } from '@orchd/storage/internal';
import { parseStored } from '../../job/job.js';
import { stringify } from '../../job/json-text.js';
import { setTimeout } from '../../real-timers.js';
import { RESERVED } from '../../workflow/saved/reserved.js';
import { findFailure, readCalls, readLastRetry, sendRetryRequest } from '../../workflow/saved/retry-from.js';
import type { RetryPlan, RetryRequest } from '../../workflow/saved/retry-from.js';
import { firstSaved, readSignals } from '../../workflow/saved/saved-values.js';
import { FORGOTTEN, forgottenText, stepKey, stepText } from '../../workflow/saved/step-format.js';
import { noteText } from '../../workflow/saved/step-note.js';
import type { Delivery } from '../delivery.js';

/** How long after a retry a worker waits for the plan that was announced. */
const PLAN_TIMEOUT_MS = 5000;
const POLL_MS = 50;
const MAX_NAMES_LISTED = 10;

/**
 * Forgets the steps that the job's last retry has asked for. It can be repeated after an interruption. Resolves with false if the first
 * page of the job's values is still valid.
 */
export async function forgetSteps(storage: StorageAdapter, delivery: Delivery, firstPage: SavedPage): Promise<boolean> {
  const { job, progress } = delivery;
  const mayBeRetried = firstPage.nextCursor !== null || firstPage.values.some(({ name }) => name === RESERVED.retried);
  if (!mayBeRetried || !storage.capabilities.signals || (await readRequests(storage, job)).length === 0) return false;
  const retry = await readLastRetry(storage, job.id);
  const handled = await firstSaved(storage, job.id, { of: 'steps', prefix: RESERVED.forgot });
  if (retry === undefined || handled?.text === String(retry.epoch)) return false;

  const plan = await awaitPlan(storage, delivery, retry);
  const calls = plan ? await readCalls(storage, job.id) : [];
  if (plan && calls.some(({ note }) => note === undefined || note.order > plan.lastOrder)) {
    progress.log(`the retry from step ${stringify(plan.from)} forgot nothing, because another worker had already continued the job`);
  } else if (plan && job.cleanUp) {
    // The plan may be meant for the handler, if the job was cancelled after its retry. The clean-up needs the values of those steps.
    const failure = findFailure(calls, plan.from, 'cleanUp');
    if (failure) {
      // An empty `attempts` value keeps the step's position, so that `keeps` is still complete if the step fails again.
      const note = noteText(calls.find(({ label }) => label === plan.from)!.note!);
      for (const key of new Set([stepKey('attempts', plan.from), failure.key]))
        await storage.save(job, key, stepText(plan.from, ''), { note });
      progress.log(`the retry from step ${stringify(plan.from)} forgot only the failure of that step`);
    }
  } else if (plan) {
    // The latest call goes first, so that an interruption leaves no value that depends on a forgotten one.
    for (const name of plan.names.toReversed()) {
      // A failed fan-out resumes at the position in its `children` value.
      for (const call of calls.filter(({ kind, label }) => label === name && kind !== 'children'))
        await storage.save(job, call.key, forgottenText(call), { note: FORGOTTEN });
    }
    progress.log(`the retry from step ${stringify(plan.from)} forgot ${listNames(plan)}`);
  }
  await storage.save(job, RESERVED.forgot, String(retry.epoch));
  return true;
}

async function awaitPlan(
  storage: StorageAdapter,
  delivery: Delivery,
  { epoch, at }: { epoch: number; at: number },
): Promise<RetryPlan | null> {
  const { job, times } = delivery;
  for (let leftMs = PLAN_TIMEOUT_MS - Math.max(0, times.now() - at); ; leftMs -= POLL_MS) {
    delivery.signals.forSteps.throwIfAborted();
    const requests = (await readRequests(storage, job)).filter((request) => request.epoch === epoch);
    const decision = requests.find(({ plan }) => plan !== undefined);
    if (decision || requests.length === 0) return decision?.plan ?? null;
    if (leftMs <= 0 && (await decideOnPlainRetry(storage, job, epoch))) return null;
    // The operator's call makes progress in real time, even if the pool has a manual clock.
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** Resolves with false if the operator's plan has arrived first. */
function decideOnPlainRetry(storage: StorageAdapter, { id }: JobRecord, epoch: number): Promise<boolean> {
  return sendRetryRequest(storage, id, { epoch, plan: null }).catch((error: unknown) => {
    // The job has too many signals.
    if (hasCode(error, 'conflict')) return true;
    throw error;
  });
}

async function readRequests(storage: StorageAdapter, { id }: JobRecord): Promise<RetryRequest[]> {
  const signals = await readSignals(storage, id, { name: RETRY_FROM_SIGNAL, limit: LIMITS.signals });
  return signals.map(({ text }) => Object(parseStored(text)) as RetryRequest);
}

function listNames({ names }: RetryPlan): string {
  const listed = names.slice(0, MAX_NAMES_LISTED).map((name) => stringify(name));
  return listed.join(', ') + (names.length > listed.length ? ` and ${names.length - listed.length} more` : '');
}
