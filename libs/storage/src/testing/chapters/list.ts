import assert from '../assert.js';
import { JOB_STATES, LIMITS, type Lease, type ListQuery } from '../../contract/index.js';
import { assertRising, rejects } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const NO = { code: 'failed', message: 'no' } as const;

/** Creates twelve jobs, two in each state, spread over two queues and two types. */
async function oneOfEach(bench: Workbench): Promise<void> {
  for (const queue of ['mail', 'video']) {
    const type = queue === 'mail' ? 'send' : 'cut';
    await bench.addAll(4, () => ({ queue, type }));
    const [done, dead, cancelled] = await bench.claim({ queue, limit: 4 });
    await bench.adapter.ack(done!);
    await bench.adapter.nack(dead!, NO, { dead: true });
    await bench.adapter.cancel(cancelled!.id);
    await bench.adapter.release(cancelled!);
    await bench.add({ queue, type: 'send' });
    await bench.add({ queue, type, delayMs: 100_000 });
  }
}

export const list: KitChapter = {
  title: 'get, list and counts',
  cases: [
    {
      title: 'pages through active and dead jobs by id, regardless of when they started or died',
      async run(bench) {
        const ids = ['c', 'a', 'e', 'b', 'd'];
        await bench.addAll(ids.length, (i) => ({ id: ids[i]! }));
        const leases = await bench.claim({ limit: ids.length });
        for (const state of ['active', 'dead'] as const) {
          if (state === 'dead')
            for (const lease of leases) await bench.adapter.nack(lease, { code: 'failed', message: 'no' }, { dead: true });
          const listed = async (order: 'oldest' | 'newest') => (await bench.all({ state, order, limit: 2 })).map(({ id }) => id).join('');
          assert.equal(await listed('oldest'), 'abcde');
          if (bench.capabilities.newestFirst) assert.equal(await listed('newest'), 'edcba');
        }
      },
    },
    {
      title: 'returns null for an unknown id',
      async run(bench) {
        await bench.add({ id: 'abc' });
        for (const id of ['ab', 'abcd', 'ABC', 'missing']) assert.equal(await bench.adapter.get(id), null);
      },
    },
    {
      title: 'returns snapshots that do not change when the job changes',
      async run(bench) {
        const id = await bench.add({ backoff: { baseMs: 7, capMs: 9 } });
        const before = await bench.get(id);
        const copy = JSON.stringify(before);
        const lease = await bench.take();
        await bench.adapter.extend([{ lease, progress: { percent: 1, note: null }, log: ['line'] }], 1000);
        await bench.adapter.nack(lease, NO, { dead: true });
        assert.equal(JSON.stringify(before), copy);
        assert.deepEqual([lease.state, lease.log], ['active', []]);
      },
    },
    {
      title: 'returns one empty page for an empty storage',
      async run(bench) {
        assert.deepEqual(await bench.adapter.list(), { jobs: [], nextCursor: null });
        assert.deepEqual(await bench.adapter.counts(), { delayed: 0, ready: 0, active: 0, done: 0, dead: 0, cancelled: 0 });
      },
    },
    {
      title: 'lists the same records as get, by ascending id, regardless of the order of enqueue',
      async run(bench) {
        const ids = ['b', 'a.z', 'B', 'a-z', '9', 'a:z', 'b0', 'a', 'Z', '10'];
        await bench.addAll(ids.length, (i) => ({ id: ids[i]!, payload: `of ${ids[i]}` }));
        await bench.claim({ limit: 3 });
        const jobs = await bench.all();
        assert.deepEqual(
          jobs.map(({ id }) => id),
          [...ids].sort(),
        );
        for (const job of jobs) assert.deepEqual(job, await bench.get(job.id));
      },
    },
    {
      title: 'lists every job once if pages may be cut short at maxBytes',
      async run(bench) {
        const ids: string[] = [];
        for (let i = 0; i < 9; i++) ids.push(await bench.add({ id: `job-${i}`, payload: JSON.stringify('x'.repeat(1000 * i)) }));
        for (const filter of [{}, { state: 'ready' as const }]) {
          const listed: string[] = [];
          for (let cursor: string | null | undefined; cursor !== null && listed.length <= ids.length;) {
            const page = await bench.adapter.list({ ...filter, cursor, maxBytes: 3000 });
            listed.push(...page.jobs.map(({ id }) => id));
            cursor = page.nextCursor;
          }
          assert.deepEqual(listed, ids);
        }
      },
    },
    {
      title: 'omits at most the payload and the result from a brief list',
      async run(bench) {
        await bench.addAll(4, (i) => ({ payload: 'long '.repeat(100 * i) }));
        const [done, dead] = await bench.claim({ limit: 2 });
        await bench.adapter.ack(done!, 'result '.repeat(100));
        await bench.adapter.nack(dead!, { ...NO, message: 'told '.repeat(100) }, { dead: true });
        for (const state of [undefined, 'done', 'dead', 'ready'] as const) {
          const filter = state === undefined ? {} : { state };
          const full = await bench.adapter.list(filter);
          const brief = await bench.adapter.list({ ...filter, brief: true });
          const bare = (jobs: typeof full.jobs) => jobs.map((job) => ({ ...job, payload: '', result: null }));
          assert.deepEqual(bare(brief.jobs), bare(full.jobs));
        }
      },
    },
    {
      title: 'omits at most the logs from a list without logs, and keeps them by default',
      async run(bench) {
        await bench.add({ payload: 'long '.repeat(200) });
        await bench.adapter.extend([{ lease: await bench.take(), log: ['a line'] }], 60_000);
        for (const filter of [{}, { state: 'active' }, { createdFrom: 1 }] as const) {
          const { jobs } = await bench.adapter.list({ ...filter, logs: false });
          assert.deepEqual(
            jobs.map((job) => ({ ...job, log: ['a line'] })),
            await bench.all(),
          );
          assert.deepEqual((await bench.adapter.list({ ...filter, brief: true })).jobs[0]!.log, ['a line']);
        }
      },
    },
    {
      title: 'returns every job once, in pages of at most limit, which defaults to 100',
      async run(bench) {
        const ids = await bench.addAll(250);
        const first = await bench.adapter.list();
        assert.equal(first.jobs.length, 100);
        assert.ok(first.nextCursor !== null);
        for (const limit of [1, 7, 50, 249, 250, 251, LIMITS.list]) {
          const jobs = await bench.all({ limit });
          assert.deepEqual(
            jobs.map(({ id }) => id),
            ids,
          );
        }
        for (let cursor: string | null = null, pages = 0; pages < 9; pages++) {
          const page = await bench.adapter.list({ limit: 30, ...(cursor !== null && { cursor }) });
          assert.ok(page.jobs.length <= 30);
          if (page.nextCursor === null) break;
          cursor = page.nextCursor;
          assert.notEqual(pages, 8, 'there is a last page');
        }
      },
    },
    {
      title: 'returns every original job once while other jobs are added, changed and deleted between pages',
      async run(bench) {
        const ids = await bench.addAll(60, (i) => ({ id: `m-${String(i).padStart(3, '0')}` }));
        const seen: string[] = [];
        let cursor: string | null = null;
        for (let page = 0; page === 0 || cursor !== null; page++) {
          const answer = await bench.adapter.list({ limit: 7, ...(cursor !== null && { cursor }) });
          seen.push(...answer.jobs.map(({ id }) => id));
          cursor = answer.nextCursor;
          await bench.addAll(3, (i) => ({ id: `${['a', 'm-030', 'z'][i]}-${page}` }));
          await bench.adapter.ack(await bench.take());
        }
        assertRising(seen, 'ids');
        assert.deepEqual(
          seen.filter((id) => ids.includes(id)),
          ids,
        );
      },
    },
    {
      title: 'continues after a cursor whose job has been deleted',
      async run(bench) {
        await bench.addAll(6, (i) => ({ id: `job-${i}` }));
        const page = await bench.adapter.list({ limit: 3 });
        await bench.adapter.cancel(page.nextCursor ?? 'job-2');
        await bench.advance(10);
        assert.equal(await bench.adapter.prune({ keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 0 }), 1);
        const rest = await bench.adapter.list({ limit: 10, cursor: page.nextCursor! });
        assert.deepEqual(
          [...page.jobs, ...rest.jobs].map(({ id }) => id),
          [0, 1, 2, 3, 4, 5].map((i) => `job-${i}`),
        );
      },
    },
    {
      title: 'selects by state, queue and type, and by all of them together',
      async run(bench) {
        await oneOfEach(bench);
        const jobs = await bench.all();
        assert.equal(jobs.length, 12);
        for (const state of [undefined, ...JOB_STATES]) {
          for (const queue of [undefined, 'mail', 'video', 'nowhere']) {
            for (const type of [undefined, 'send', 'cut', 'nothing']) {
              const selected = jobs.filter(
                (job) => (!state || job.state === state) && (!queue || job.queue === queue) && (!type || job.type === type),
              );
              const query = { ...(state && { state }), ...(queue && { queue }), ...(type && { type }) };
              assert.deepEqual(await bench.all({ ...query, limit: 2 }), selected, JSON.stringify(query));
            }
          }
        }
      },
    },
    {
      title: 'lists the newest jobs first on request, with pages and filters',
      only: ['newestFirst'],
      async run(bench) {
        assert.deepEqual(await bench.adapter.list({ order: 'newest' }), { jobs: [], nextCursor: null });
        const ids = await bench.addAll(130, (i) => ({ type: i % 3 === 0 ? 'rare' : 'usual', queue: i % 2 === 0 ? 'mail' : 'video' }));
        const [dead] = await bench.claim({ queue: 'mail', limit: 1 });
        await bench.adapter.nack(dead!, NO, { dead: true });
        const down = [...ids].sort().reverse();
        for (const limit of [1, 7, 129, 130, 131]) {
          const jobs = await bench.all({ order: 'newest', limit });
          assert.deepEqual(
            jobs.map(({ id }) => id),
            down,
          );
        }
        const all = await bench.all({ order: 'newest' });
        for (const query of [
          { type: 'rare' },
          { queue: 'video', type: 'usual' },
          { state: 'ready' as const },
          { state: 'dead' as const },
        ]) {
          const wanted = all.filter((job) => Object.entries(query).every(([name, value]) => job[name as 'type'] === value));
          assert.deepEqual(await bench.all({ ...query, order: 'newest', limit: 5 }), wanted, JSON.stringify(query));
        }
        assert.deepEqual(
          (await bench.adapter.list({ order: 'newest', cursor: down[9]!, limit: 2 })).jobs.map(({ id }) => id),
          down.slice(10, 12),
        );
      },
    },
    {
      title: 'lists the most recently finished jobs first, whatever their ids are, and continues after one that is gone',
      only: ['lastEndedFirst'],
      async run(bench) {
        const ids = ['c', 'a', 'e'.repeat(128), 'b', 'd'];
        const end = {
          dead: (lease: Lease) => bench.adapter.nack(lease, NO, { dead: true }),
          done: (lease: Lease) => bench.adapter.ack(lease),
        };
        for (const [i, id] of ids.entries()) {
          for (const state of ['dead', 'done'] as const) {
            await bench.add({ id: state === 'dead' ? id : `done-${9 - i}`, type: i % 2 === 0 ? 'even' : 'odd' });
            await end[state](await bench.take());
          }
          await bench.advance(5);
        }
        const listed = async (query: ListQuery) => (await bench.all({ state: 'dead', order: 'ended', ...query })).map(({ id }) => id);
        for (const limit of [1, 2, 5, 6]) assert.deepEqual(await listed({ limit }), ids.toReversed());
        assert.deepEqual(await listed({ type: 'odd', limit: 1 }), ['b', 'a']);
        assert.deepEqual(await listed({ state: 'done', limit: 2 }), ['done-5', 'done-6', 'done-7', 'done-8', 'done-9']);
        assert.deepEqual(await listed({ state: 'cancelled' }), []);
        const { nextCursor } = await bench.adapter.list({ state: 'dead', order: 'ended', limit: 2 });
        await bench.adapter.redrive('b');
        assert.deepEqual(await listed({ cursor: nextCursor! }), ids.slice(0, 3).toReversed());
      },
    },
    {
      title: 'lists jobs that finished together once each in the order `ended`, which requires a finished state',
      async run(bench) {
        const ids = await bench.addAll(7);
        await Promise.all((await bench.claim({ limit: 7 })).map((lease) => bench.adapter.ack(lease)));
        assert.deepEqual((await bench.all({ state: 'done', order: 'ended', limit: 2 })).map(({ id }) => id).sort(), [...ids].sort());
        await rejects(bench.adapter.list({ state: 'ready', order: 'ended' }), 'invalid_argument');
      },
    },
    {
      title: 'lists several states in one order, whether they have few or many jobs',
      async run(bench) {
        const ids = await bench.addAll(4);
        await bench.adapter.ack(await bench.take());
        await bench.take();
        const listed = async (query: ListQuery) => (await bench.all({ states: ['ready', 'done', 'ready'], ...query })).map(({ id }) => id);
        assert.deepEqual(await listed({ limit: 2 }), ids.toSpliced(1, 1).sort());
        ids.push(...(await bench.addAll(1100)));
        assert.deepEqual(await listed({ limit: 500 }), ids.toSpliced(1, 1).sort());
        await rejects(bench.adapter.list({ states: [] }), 'invalid_argument');
        await rejects(bench.adapter.list({ states: ['done'], state: 'dead' }), 'invalid_argument');
      },
    },
    {
      title: 'finds a few matching jobs among many others',
      async run(bench) {
        await bench.addAll(3000);
        const rare = await bench.addAll(3, () => ({ type: 'rare', queue: 'rare' }));
        await bench.addAll(3000);
        for (const query of [
          { type: 'rare' },
          { type: 'rare', patienceMs: 0 },
          { queue: 'rare', limit: 1 },
          { queue: 'rare', type: 'rare', state: 'ready' as const },
        ]) {
          assert.deepEqual(
            (await bench.all(query)).map(({ id }) => id),
            rare,
          );
        }
        assert.deepEqual(await bench.all({ state: 'dead' }), []);
      },
    },
    {
      title: 'counts a job under its current state throughout its life',
      async run(bench) {
        const expected = { delayed: 0, ready: 0, active: 0, done: 0, dead: 0, cancelled: 0 };
        const is = async (change: Partial<typeof expected>): Promise<void> => {
          Object.assign(expected, change);
          assert.deepEqual(await bench.adapter.counts(), expected);
        };
        await bench.addAll(4, (i) => (i === 3 ? { delayMs: 2000 } : {}));
        await is({ ready: 3, delayed: 1 });
        const [one, two, three] = await bench.claim({ limit: 3 });
        await is({ ready: 0, active: 3 });
        await bench.adapter.ack(one!);
        await is({ active: 2, done: 1 });
        await bench.adapter.nack(two!, NO, { dead: true });
        await is({ active: 1, dead: 1 });
        await bench.adapter.cancel(three!.id);
        await is({});
        await bench.adapter.release(three!);
        await is({ active: 0, cancelled: 1 });
        await bench.adapter.redrive(two!.id);
        await is({ dead: 0, ready: 1 });
        await bench.advance(2010);
        await bench.claim({ queue: 'another' });
        await is({ delayed: 0, ready: 2 });
        await bench.adapter.prune({ keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 0 });
        await is({ done: 0, cancelled: 0 });
      },
    },
  ],
};
