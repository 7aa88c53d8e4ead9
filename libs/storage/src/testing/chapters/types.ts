import assert from '../assert.js';
import type { JobRecord } from '../../contract/index.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const idsOf = (jobs: readonly JobRecord[]): string[] => jobs.map(({ id }) => id);

async function claimed(bench: Workbench, ...types: string[]): Promise<string[]> {
  return idsOf(await bench.claim({ limit: 100, types }));
}

const cases: readonly KitCase[] = [
  {
    title: 'delivers jobs of the requested types in the usual order, and leaves the others unchanged',
    async run(bench) {
      const kinds = ['mail', 'video', 'report'] as const;
      const ids = await bench.addAll(30, (i) => ({ type: kinds[i % 3]!, priority: i < 15 ? 5 : 6 }));
      const of = (...wanted: string[]): string[] => {
        const fits = ids.filter((_, i) => wanted.includes(kinds[i % 3]!));
        return [...fits.filter((id) => ids.indexOf(id) >= 15), ...fits.filter((id) => ids.indexOf(id) < 15)];
      };
      const untouched = await bench.get(of('video')[0]!);
      assert.deepEqual(await claimed(bench, 'mail', 'report', 'unknown'), of('mail', 'report'));
      assert.deepEqual(await claimed(bench, 'mail', 'report'), []);
      assert.deepEqual(await bench.get(untouched.id), untouched);
      assert.deepEqual(idsOf(await bench.claim({ limit: 100 })), of('video'), 'a claim without types gets all jobs');
    },
  },
  {
    title: 'puts jobs that become ready again at the end of their priority, whatever types are ahead of them',
    async run(bench) {
      const ids = await bench.addAll(6, (i) => ({ type: i % 2 === 0 ? 'video' : 'mail' }));
      const [first] = await bench.claim({ types: ['mail'] });
      assert.equal(first?.id, ids[1]);
      await bench.adapter.release(first!);
      assert.deepEqual(await claimed(bench, 'mail'), [ids[3], ids[5], ids[1]]);
      assert.deepEqual(await claimed(bench, 'video', 'mail'), [ids[0], ids[2], ids[4]]);
    },
  },
  {
    title: 'counts ready and active jobs correctly, whichever claims take them and in whichever order',
    async run(bench) {
      await bench.addAll(10, (i) => ({ type: i < 6 ? 'video' : 'mail' }));
      const mails = await bench.claim({ limit: 3, types: ['mail'] });
      assert.deepEqual(await bench.adapter.queues(), [{ queue: 'default', paused: false, ready: 7, active: 3 }]);
      await bench.adapter.ack(mails[0]!);
      const rest = await bench.claim({ limit: 100 });
      assert.equal(rest.length, 7);
      for (const job of [...mails.slice(1), ...rest]) await bench.adapter.ack(job);
      assert.deepEqual(await bench.adapter.queues(), []);
      assert.equal((await bench.adapter.counts()).done, 10);
    },
  },
  {
    title: 'finds a job immediately behind thousands of jobs of other types',
    async run(bench) {
      for (let i = 0; i < 3; i++) await bench.addAll(1000, () => ({ type: 'video' }));
      const id = await bench.add({ type: 'mail' });
      assert.deepEqual(await claimed(bench, 'mail'), [id]);
      const later = await bench.addAll(2, () => ({ type: 'mail' }));
      assert.deepEqual(await claimed(bench, 'mail'), later);
    },
  },
  {
    title: 'wakes a waiting claim only for a job of its types',
    async run(bench) {
      const mail = bench.claim({ types: ['mail'], waitMs: 600_000 });
      const report = bench.claim({ types: ['report'], waitMs: 600_000 });
      await bench.add({ type: 'video' });
      const ids = [await bench.add({ type: 'report' }), await bench.add({ type: 'mail' })];
      assert.deepEqual(idsOf(await bench.during(report, 5000, 'the claim for reports')), [ids[0]]);
      assert.deepEqual(idsOf(await bench.during(mail, 5000, 'the claim for mails')), [ids[1]]);
      assert.equal((await bench.adapter.counts()).ready, 1);
    },
  },
  {
    title: 'respects pauses and rates like any other claim',
    async run(bench) {
      await bench.addAll(6, (i) => ({ type: i < 2 ? 'video' : 'mail' }));
      await bench.adapter.pause('default');
      assert.deepEqual(await claimed(bench, 'mail'), []);
      await bench.adapter.resume('default');
      const rate = { jobs: 3, perMs: 600_000 };
      assert.equal((await bench.claim({ limit: 5, types: ['mail'], rate })).length, 3);
      assert.deepEqual(await bench.claim({ types: ['video'], rate }), []);
    },
  },
  {
    title: 'keeps the position of the other jobs across a crash',
    only: ['persistent', 'types'],
    async run(bench) {
      const ids = await bench.addAll(6, (i) => ({ type: i % 2 === 0 ? 'video' : 'mail' }));
      for (const job of await bench.claim({ limit: 2, types: ['mail'] })) await bench.adapter.ack(job);
      await bench.crash();
      assert.deepEqual(await claimed(bench, 'video'), [ids[0], ids[2], ids[4]]);
      assert.deepEqual(await claimed(bench, 'mail'), [ids[5]]);
    },
  },
  {
    title: 'delivers each job to one process, whichever types the processes request',
    only: ['shared', 'types'],
    async run(bench) {
      const other = await bench.second();
      const ids = await bench.addAll(60, (i) => ({ type: ['video', 'mail', 'report'][i % 3]! }));
      const started: string[] = [];
      for (let round = 0; started.length < ids.length && round < 60; round++) {
        const jobs = await Promise.all([
          bench.claim({ limit: 3, types: ['mail', 'report'] }),
          bench.claim({ limit: 3, types: ['mail', 'video'] }, other),
          bench.claim({ limit: 1 }, other),
        ]);
        for (const job of jobs.flat()) {
          started.push(job.id);
          if (started.length % 2 === 0) await bench.adapter.ack(job);
        }
      }
      assert.deepEqual([...started].sort(), [...ids].sort());
    },
  },
];

export const types: KitChapter = {
  title: 'a claim for specific types',
  cases: cases.map((kitCase) => ({ only: ['types'], ...kitCase })),
};
