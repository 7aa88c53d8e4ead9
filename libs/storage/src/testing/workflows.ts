// Shorthands for the cases in which jobs wait for signals and children.
import type { JobRecord, Lease, NewJob } from '../contract/index.js';
import assert from './assert.js';
import type { Workbench } from './workbench.js';

export const HOUR_MS = 3_600_000;

/** Enqueues jobs with these ids and the same fields, as one batch. */
export async function addEach(bench: Workbench, ids: readonly string[], fields: Partial<NewJob> = {}): Promise<void> {
  await bench.addAll(ids.length, (i) => ({ id: ids[i], ...fields }));
}

export async function addChildren(bench: Workbench, lease: Lease, ids: readonly string[], fields: Partial<NewJob> = {}): Promise<void> {
  await bench.adapter.enqueue(
    ids.map((id) => bench.newJob({ id, parent: lease.id, ...fields })),
    { lease },
  );
}

export function awaitChildren(bench: Workbench, lease: Lease): Promise<void> {
  return bench.adapter.release(lease, { forChildren: true, inMs: HOUR_MS });
}

export function awaitSignal(bench: Workbench, lease: Lease, inMs = HOUR_MS): Promise<void> {
  return bench.adapter.release(lease, { forSignal: { name: 'go', seen: 0 }, inMs });
}

export async function sendSignal(bench: Workbench, id: string): Promise<void> {
  await bench.adapter.signal(id, 'go', '');
}

/** Claims the next job of the default queue, and asserts that it has this id. */
export async function takeNext(bench: Workbench, id: string): Promise<JobRecord> {
  const job = await bench.take();
  assert.equal(job.id, id, `${id} is delivered next, not ${job.id}`);
  return job;
}

/** Runs each of these jobs but the last, and lets it enqueue the next one as its child. */
export async function continueAsChildren(bench: Workbench, ids: readonly string[], fields: Partial<NewJob>): Promise<void> {
  for (const [i, childId] of ids.slice(1).entries()) {
    const parent = await takeNext(bench, ids[i]!);
    await addChildren(bench, parent, [childId], fields);
    await bench.adapter.ack(parent);
  }
}

/** Claims and finishes the jobs of the default queue one at a time until none is ready, and returns their ids. */
export async function drain(bench: Workbench): Promise<string[]> {
  const ids: string[] = [];
  for (let [job] = await bench.claim(); job !== undefined; [job] = await bench.claim()) {
    ids.push(job.id);
    await bench.adapter.ack(job);
  }
  return ids;
}

export async function restartIfPersistent(bench: Workbench): Promise<void> {
  if (bench.capabilities.persistent) await bench.reopen();
}
