// The repairs that a dead job accepts. orchd cannot distinguish an alert from a refund, so the list states facts and recommends nothing.
import { hasCode, OrchdError, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { stringify } from '../../job/json-text.js';
import { assertCopyable } from './copyable.js';
import { readFailure } from './final-failure.js';
import { readNoRetry } from './no-retry.js';
import { planRetry, type SavedCall } from './retry-from.js';

/** A job's error has a line for each plan. */
const MAX_PLANS = 3;
const REJECTIONS = ['conflict', 'invalid_argument', 'forbidden'] as const;

/** One way to run a dead job again. */
export interface Repair {
  /** `retry` stands for `queue.retry(id, { from })`, and `start_over` for `queue.startOver(id)`. */
  readonly action: 'retry' | 'start_over';
  /** The call to retry from. A plain retry has none. */
  readonly from?: string;
  /** The finished steps that run again if the job reaches them. Starting over also repeats `ctx.children` calls and the `cursor`. */
  readonly repeats: readonly string[];
  /** The finished steps that followed `from`, if only its failure is forgotten. They are neither repeated nor undone. */
  readonly keeps?: readonly string[];
  /** For starting over, how many children the job has. This includes those of concurrent calls that never waited, which `repeats` lacks. */
  readonly children?: number;
  /** Describes the repair in one line. The wording can change between versions. */
  readonly message: string;
}

/** Resolves with the plain retry, the retries from the latest locked failures, and starting over, except for those that would be rejected. */
export async function listRepairs(storage: StorageAdapter, job: JobRecord, calls: readonly SavedCall[]): Promise<Repair[]> {
  const hasFailure = !job.cleanUp && (await readFailure(storage, job.id)) !== undefined;
  const cleansUp = job.cleanUp !== undefined || hasFailure;
  const replayed = calls
    .filter(({ state }) => state.locked && !state.overtaken && Boolean(state.inCleanUp) === cleansUp)
    .map(({ name }) => name);
  const repairs: Repair[] = [
    { action: 'retry', repeats: [], message: repeatsText('A plain retry', []) + sentence('It replays the failure of', replayed) },
  ];
  // A copy has taken over the job's work, or its parent may have undone it. The job's own steps show neither.
  if (!job.cleanUp && (await readNoRetry(storage, job, null)).length > 0) return repairs;

  const steps = new Set(calls.filter(({ kind }) => kind === 'step').map(({ name }) => name));
  for (const from of storage.capabilities.signals ? replayed.slice(-MAX_PLANS).reverse() : []) {
    const plan = planRetry(job, { calls, hasFailure }, from);
    if (plan instanceof OrchdError) continue;
    const { names, keeps } = plan;
    const repeats = names.filter((name) => steps.has(name));
    const kept = sentence('It keeps these finished steps that followed the failure, and does not undo them:', keeps ?? []);
    repairs.push({
      action: 'retry',
      from,
      repeats,
      ...(keeps && { keeps }),
      message: repeatsText(`A retry from ${stringify(from)}`, repeats) + kept,
    });
  }

  if (!(await assertCopyable(storage, job).then(() => true, ignoreRejection))) return repairs;
  // Even a `ctx.children` call that has failed may have enqueued some of its children.
  const work = calls.filter(({ kind }) => kind === 'step' || kind === 'children' || kind === 'cursor').map(({ name }) => name);
  return [...repairs, startOver(job, work)];
}

/** A concurrent `ctx.children` call saves its name only when it waits, so the children are also counted. */
function startOver({ children: counts }: JobRecord, repeats: readonly string[]): Repair {
  const repair = { action: 'start_over', repeats, message: repeatsText('Starting over', repeats) } as const;
  const children = counts ? counts.open + counts.done + counts.dead + counts.cancelled : 0;
  if (children === 0) return repair;
  return { ...repair, children, message: `${repair.message} It can also repeat ${children === 1 ? '1 child' : `${children} children`}.` };
}

/** A line of a job's error. The call comes last, so that a truncated error never shows it with an incomplete list. */
export function repairLine({ action, from, message }: Repair): string {
  const options = from === undefined ? '' : `, { from: ${stringify(from)} }`;
  return `${message} Call: queue.${action === 'retry' ? 'retry' : 'startOver'}(id${options})`;
}

function ignoreRejection(error: unknown): undefined {
  if (!REJECTIONS.some((code) => hasCode(error, code))) throw error;
}

function repeatsText(subject: string, names: readonly string[]): string {
  return (
    subject + (sentence('repeats these finished steps if it reaches them, and does not undo them:', names) || ' repeats no finished step.')
  );
}

/** Returns an empty string without names. The list is never shortened, because any of the steps could be a payment. */
function sentence(start: string, names: readonly string[]): string {
  return names.length === 0 ? '' : ` ${start} ${names.map((name) => stringify(name)).join(', ')}.`;
}
