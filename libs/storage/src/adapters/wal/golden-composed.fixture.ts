import type { JobRecord, NewJob, SavedValue } from '../../contract/index.js';
import type { GoldenMachine } from './golden.fixture.js';
import type { WalStorageAdapter } from './index.js';
import { settled } from './log/log.fixture.js';

const HOUR_MS = 3_600_000;

export type JobWithValues = JobRecord & { readonly saved: readonly SavedValue[] };

/** Runs one boot that uses groups, unique keys, children and steps, both before and after a compaction. It is killed while a job is active. */
export async function runComposedBoot(machine: GoldenMachine): Promise<void> {
  const adapter = await machine.boot();
  await useFeatures(adapter, machine, 'copied');
  for (let round = 0; round < 12; round++) {
    await adapter.enqueue([{ ...job(`churn-${round}`, 'churn'), payload: 'x'.repeat(2000) }]);
    await adapter.cancel(`churn-${round}`);
    await adapter.forget(`churn-${round}`);
  }
  await settled(200);
  await useFeatures(adapter, machine, 'fresh');
  await adapter.get('any');
  machine.disk.kill();
}

/** Returns every job with its child counts and saved values. */
export async function jobsWithValues(adapter: WalStorageAdapter): Promise<JobWithValues[]> {
  const jobs: JobWithValues[] = [];
  for (const { id } of (await adapter.list({ limit: 1000 })).jobs) {
    const pages = [await adapter.saved(id, { of: 'steps' }), await adapter.saved(id, { of: 'outcomes' })];
    jobs.push({ ...(await adapter.get(id))!, saved: pages.flatMap(({ values }) => values) });
  }
  return jobs;
}

async function useFeatures(adapter: WalStorageAdapter, { clock }: GoldenMachine, name: string): Promise<void> {
  const claim = (part: string, limit = 1) => adapter.claim({ queue: `${name}-${part}`, limit, owner: 'golden', leaseMs: HOUR_MS });
  const jobIn = (part: string, id: string, more: Partial<NewJob> = {}) => ({ ...job(`${name}-${id}`, `${name}-${part}`), ...more });

  const group = { key: 'a "tenant" 🐎', limit: 1 };
  await adapter.enqueue(['first', 'second', 'third'].map((id) => jobIn('group', id, { group })));
  await adapter.enqueue([jobIn('group', 'due', { group, delayMs: 10 })]);
  await adapter.ack((await claim('group'))[0]!);
  clock.advance(20);
  await claim('group');

  const unique = { key: name, until: 'started', replace: { maxDelayMs: 2 * HOUR_MS } } as const;
  await adapter.enqueue([jobIn('unique', '', { id: undefined, unique, payload: 'old', delayMs: HOUR_MS })]);
  clock.advance(20);
  await adapter.enqueue([jobIn('unique', '', { id: undefined, unique, payload: 'new', delayMs: HOUR_MS, meta: { trigger: '2' } })]);

  await adapter.enqueue([jobIn('parent', 'parent')]);
  const [lease] = await claim('parent');
  await adapter.save(lease!, 'a step', '"a value"\n\t🐎');
  const children = ['done', 'dead', 'cancelled', 'open'].map((id) => jobIn('child', id, { parent: lease!.id }));
  await adapter.enqueue(children, { lease });
  await adapter.release(lease!, { forChildren: true });
  const [done, dead] = await claim('child', 2);
  await adapter.ack(done!, 'its result');
  await adapter.nack(dead!, { code: 'failed', message: 'its error' }, { dead: true });
  await adapter.cancel(`${name}-cancelled`);
  await adapter.forget(done!.id);

  for (const parent of ['woken', 'deleted']) {
    await adapter.enqueue([jobIn('tree', parent, { forChildren: true }), jobIn('tree', `of-${parent}`, { parent: `${name}-${parent}` })]);
  }
  await adapter.cancel(`${name}-of-woken`);
  await adapter.cancel(`${name}-deleted`);
  await adapter.forget(`${name}-deleted`);
  await adapter.enqueue([jobIn('tree', 'deleted')]);
}

function job(id: string, queue: string): NewJob {
  return { id, queue, type: 'noop', payload: '{}' };
}
