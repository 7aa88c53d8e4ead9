import assert from '../assert.js';
import type { ImportOutcome, JobState, MovedJob } from '../../contract/index.js';
import { isJobImporter } from '../../contract/storage-adapter.js';
import { rejects, rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;
/** No clock is this high, so such an epoch can only come from the imported job or the epoch floor. */
const HIGH_EPOCH = 2 ** 52;
/** This is too long for any compact encoding of short strings, and has characters of two, three and four bytes. */
const LONG_TEXT = 'é€🙂 '.repeat(500);

/** Returns a ready job that was created an hour ago and has never been delivered. */
export async function movedJob(bench: Workbench, fields: Partial<MovedJob> & { readonly id: string }): Promise<MovedJob> {
  const createdAt = (await now(bench)) - HOUR_MS;
  return {
    epoch: 0,
    queue: 'default',
    type: 'kit',
    payload: '{}',
    state: 'ready',
    priority: 5,
    dedupeKey: null,
    starts: 0,
    attempts: 0,
    maxAttempts: 5,
    requeues: 0,
    maxRequeues: 10,
    releases: 0,
    timeoutMs: 0,
    backoff: { baseMs: 10, capMs: 60_000 },
    cancelRequested: false,
    createdAt,
    runAt: createdAt,
    startedAt: null,
    finishedAt: null,
    progress: null,
    log: [],
    result: null,
    error: null,
    fingerprint: null,
    delayMs: null,
    finishedForMs: null,
    ...fields,
  };
}

/** Reads the storage's wall clock by creating a job, which stays in a separate queue. */
async function now(bench: Workbench): Promise<number> {
  const { createdAt } = await bench.get(await bench.add({ queue: 'clock' }));
  return createdAt;
}

/** Returns jobs in every state that can be imported, with as much history as each state allows. */
async function jobsWithHistory(bench: Workbench): Promise<MovedJob[]> {
  const at = await now(bench);
  const delivered = { epoch: 1_000_000, starts: 3, attempts: 1, requeues: 1, releases: 1, startedAt: at - 5000 };
  const told = { progress: { percent: 0, note: LONG_TEXT }, log: ['one', LONG_TEXT.slice(0, 500)] };
  const failed = { error: { code: 'timeout', message: LONG_TEXT.slice(0, 2000), at: at - 4000 } } as const;
  const ended = { finishedAt: at - 3000, finishedForMs: 3000 };
  return Promise.all([
    movedJob(bench, { id: 'fresh', payload: LONG_TEXT, dedupeKey: 'key-é', fingerprint: LONG_TEXT, priority: 9, timeoutMs: 7 }),
    movedJob(bench, { id: 'tried', ...delivered, ...told, ...failed, queue: 'q'.repeat(64), type: 't'.repeat(128), runAt: at - 2000 }),
    movedJob(bench, { id: 'instant', state: 'delayed', runAt: at + HOUR_MS, dedupeKey: 'another', backoff: { baseMs: 1, capMs: 2 } }),
    movedJob(bench, { id: 'done', state: 'done', ...delivered, ...ended, starts: 4, result: LONG_TEXT }),
    movedJob(bench, { id: 'empty-result', state: 'done', ...delivered, ...ended, starts: 4, result: '', payload: '' }),
    movedJob(bench, { id: 'dead', state: 'dead', ...delivered, ...ended, ...failed, attempts: 1, maxAttempts: 1 }),
    movedJob(bench, { id: 'dropped', state: 'cancelled', ...ended }),
    movedJob(bench, { id: 'stopped', state: 'cancelled', ...delivered, ...ended, starts: 4, cancelRequested: true }),
  ]);
}

export async function importJobs(bench: Workbench, jobs: readonly MovedJob[], epochFloor = 0): Promise<ImportOutcome[]> {
  const { adapter } = bench;
  assert.ok(isJobImporter(adapter));
  return adapter.importJobs(jobs, epochFloor);
}

/** Returns the record that `get` must return for a moved job. */
function shown({ fingerprint: _1, delayMs: _2, finishedForMs: _3, ...record }: MovedJob): object {
  return record;
}

async function assertShown(bench: Workbench, jobs: readonly MovedJob[]): Promise<void> {
  for (const job of jobs) assert.deepEqual(await bench.get(job.id), shown(job));
}

async function claimed(bench: Workbench): Promise<string[]> {
  return (await bench.claim({ limit: 100 })).map(({ id }) => id);
}

export const moving: KitChapter = {
  title: 'jobs from another storage',
  cases: [
    {
      title: 'keep their fields, are counted under their state, and are listed by id',
      only: ['importer'],
      async run(bench) {
        const jobs = await jobsWithHistory(bench);
        const before = await bench.adapter.counts();
        assert.deepEqual(
          await importJobs(bench, jobs),
          jobs.map(() => 'imported'),
        );
        await assertShown(bench, jobs);
        const of = (state: JobState): number => before[state] + jobs.filter((job) => job.state === state).length;
        const counts = { delayed: of('delayed'), ready: of('ready'), active: 0, done: of('done'), dead: of('dead') };
        assert.deepEqual(await bench.adapter.counts(), { ...counts, cancelled: of('cancelled') });
        const ids = (await bench.all()).map(({ id }) => id).filter((id) => jobs.some((job) => job.id === id));
        assert.deepEqual(ids, jobs.map(({ id }) => id).sort());
      },
    },
    {
      title: 'keep their fields and their order across a crash',
      only: ['importer', 'persistent'],
      async run(bench) {
        const jobs = await jobsWithHistory(bench);
        const row = await Promise.all(['b', 'a', 'd', 'c'].map((id) => movedJob(bench, { id })));
        await importJobs(bench, [...jobs, ...row]);
        await bench.crash();
        await assertShown(bench, [...jobs, ...row]);
        assert.deepEqual(await claimed(bench), ['fresh', 'b', 'a', 'd', 'c']);
      },
    },
    {
      title: 'are delivered by priority and then in the given order, after the jobs that were already ready',
      only: ['importer'],
      async run(bench) {
        const first = await bench.add();
        const ids = ['z', 'a', 'm', 'b'];
        await importJobs(bench, await Promise.all(ids.map((id) => movedJob(bench, { id, priority: id === 'b' ? 9 : 5 }))));
        const last = await bench.add();
        assert.deepEqual(await claimed(bench), ['b', first, 'z', 'a', 'm', last]);
      },
    },
    {
      title: 'wake a waiting claim',
      only: ['importer'],
      async run(bench) {
        const job = await movedJob(bench, { id: 'awaited' });
        const waiting = bench.claim({ waitMs: 2000 });
        await importJobs(bench, [job]);
        assert.deepEqual(
          (await bench.during(waiting, 2000, 'the claim')).map(({ id }) => id),
          ['awaited'],
        );
      },
    },
    {
      title: 'are left unchanged by a second import, whatever has happened to them since',
      only: ['importer'],
      async run(bench) {
        const jobs = await Promise.all(['one', 'two'].map((id) => movedJob(bench, { id, dedupeKey: id })));
        await importJobs(bench, jobs);
        await bench.adapter.ack(await bench.take(), 'mine');
        const [one, two] = [await bench.get('one'), await bench.get('two')];
        const three = await movedJob(bench, { id: 'three' });
        assert.deepEqual(await importJobs(bench, [...jobs, three]), ['present', 'present', 'imported']);
        assert.deepEqual([await bench.get('one'), await bench.get('two')], [one, two]);
        assert.deepEqual(await claimed(bench), ['two', 'three']);
      },
    },
    {
      title: 'do not replace other jobs that have their id or their dedupe key',
      only: ['importer'],
      async run(bench) {
        await bench.add({ id: 'same' });
        await bench.add({ id: 'other', dedupeKey: 'key' });
        const before = await bench.all();
        const jobs = [await movedJob(bench, { id: 'same' }), await movedJob(bench, { id: 'new', dedupeKey: 'key' })];
        assert.deepEqual(await importJobs(bench, jobs), ['taken', 'taken']);
        assert.equal(await bench.adapter.get('new'), null);
        assert.deepEqual(
          (await bench.all()).filter(({ queue }) => queue !== 'clock'),
          before,
        );
      },
    },
    {
      title: 'still match a repeat of their request, and conflict with any other',
      only: ['importer'],
      async run(bench) {
        await importJobs(bench, [await movedJob(bench, { id: 'asked', dedupeKey: 'key', fingerprint: LONG_TEXT })]);
        const again = (fingerprint: string) => bench.adapter.enqueue([bench.newJob({ dedupeKey: 'key', fingerprint })]);
        const [outcome] = await again(LONG_TEXT);
        assert.deepEqual([outcome!.id, outcome!.created], ['asked', false]);
        await rejects(again(`${LONG_TEXT}!`), 'conflict');
      },
    },
    {
      title: 'get epochs above the one they had (R3)',
      only: ['importer'],
      async run(bench) {
        const past = { epoch: HIGH_EPOCH, starts: 1, releases: 1, startedAt: 1 };
        await importJobs(bench, [await movedJob(bench, { id: 'old', ...past })]);
        const { epoch } = await bench.take();
        assert.ok(epoch > HIGH_EPOCH);
        await rejects(bench.adapter.ack({ id: 'old', epoch: HIGH_EPOCH }), 'lease_lost', 'a lease from the old storage is rejected');
      },
    },
    {
      title: 'raise the epoch floor, because a later job can reuse the id of one that the old storage deleted',
      only: ['importer'],
      async run(bench) {
        await importJobs(bench, [], HIGH_EPOCH);
        const id = await bench.add();
        assert.ok((await bench.take()).epoch >= HIGH_EPOCH);
        if (!bench.capabilities.persistent) return;
        const later = await bench.add();
        await bench.all();
        await bench.crash();
        const jobs = await bench.claim({ limit: 2 });
        assert.ok(jobs.some((job) => job.id === later || job.id === id));
        for (const { epoch } of jobs) assert.ok(epoch >= HIGH_EPOCH);
      },
    },
    {
      title: 'keep their due time and order, and their remaining delay never exceeds their original delay (R9)',
      only: ['importer'],
      async run(bench) {
        const at = await now(bench);
        const delayed = (id: string, runAt: number, delayMs: number | null) => movedJob(bench, { id, state: 'delayed', runAt, delayMs });
        await importJobs(
          bench,
          [
            await delayed('later', at + HOUR_MS, null),
            await delayed('overdue', at - 10, null),
            await delayed('short', at + HOUR_MS, 1500),
            await delayed('most overdue', at - 20, 1000),
          ].map((job) => ({ ...job, id: job.id.replace(' ', '-') })),
        );
        const due = await claimed(bench);
        assert.deepEqual([...due].sort(), ['most-overdue', 'overdue']);
        assert.equal((await bench.adapter.counts()).delayed, 2);
        assert.deepEqual(
          (await bench.during(bench.claim({ waitMs: 3000, limit: 2 }), 3000, 'the claim')).map(({ id }) => id),
          ['short'],
        );
      },
    },
    {
      title: 'keep their age, so that the oldest are pruned first (R16)',
      only: ['importer'],
      async run(bench) {
        const at = await now(bench);
        const done = (id: string, ageMs: number) =>
          movedJob(bench, { id, state: 'done', starts: 1, epoch: 1, startedAt: at - HOUR_MS, finishedAt: at - 1, finishedForMs: ageMs });
        await importJobs(bench, await Promise.all([done('c', 3 * HOUR_MS), done('a', 2 * HOUR_MS), done('b', HOUR_MS)]));
        const left = async () => (await bench.all()).filter(({ queue }) => queue !== 'clock').map(({ id }) => id);
        await bench.adapter.prune({ keepFinishedMs: 2.5 * HOUR_MS, keepFinished: 0, keepDeadMs: 0 });
        assert.deepEqual(await left(), ['a', 'b']);
        const { done: count } = await bench.adapter.counts();
        await bench.adapter.prune({ keepFinishedMs: 0, keepFinished: count - 1, keepDeadMs: 0 });
        assert.deepEqual(await left(), ['b']);
      },
    },
    {
      title: 'cannot be active, and one active job fails the whole call',
      only: ['importer'],
      async run(bench) {
        const jobs = [await movedJob(bench, { id: 'good' }), await movedJob(bench, { id: 'bad', state: 'active', starts: 1, epoch: 1 })];
        await rejectsField(importJobs(bench, jobs), 'state', 'an active job');
        assert.equal(await bench.adapter.get('good'), null);
      },
    },
  ],
};
