import type { GroupRate, JobRecord } from '../../contract/index.js';
import assert from '../assert.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;
const KEY = 'acme';
const HOURLY: GroupRate = { jobs: 1, perMs: HOUR_MS };

/** Enqueues the jobs `a` to `e` into one group that has a slot for each, and claims `a`. */
async function takeFromGroup(bench: Workbench, rate = HOURLY): Promise<JobRecord> {
  await bench.addAll(5, (i) => ({ id: 'abcde'[i], group: { key: KEY, limit: 5, rate } }));
  return (await bench.claim())[0]!;
}

const HOLDS: Readonly<Record<string, (bench: Workbench, other: JobRecord, forMs: number) => Promise<void>>> = {
  'a pause': (bench, _other, forMs) => bench.adapter.pauseGroup('default', KEY, { forMs }),
  'a release with holdGroup': (bench, other, inMs) => bench.adapter.release(other, { inMs, holdGroup: true }),
};

const holds = Object.entries(HOLDS).flatMap(([how, hold]) =>
  Object.entries({ before: HOUR_MS / 4, after: (HOUR_MS * 3) / 4 }).map(([when, forMs]): KitCase => ({
    title: `does not shorten ${how} that expires ${when} the time of the rate`,
    only: ['refunds', 'groupHolds'],
    async run(bench) {
      const job = await takeFromGroup(bench, { jobs: 2, perMs: HOUR_MS });
      await hold(bench, await bench.take(), forMs);
      const { groups } = await bench.adapter.groups('default');
      await bench.adapter.refund(job);
      assert.deepEqual(await bench.claimIds(), []);
      assert.deepEqual((await bench.adapter.groups('default')).groups[0]!.hold, groups[0]!.hold);
    },
  })),
);

export const refund: KitChapter = {
  title: 'refund, and other claims that do not run',
  cases: [
    {
      title: 'leaves the job and its lease unchanged',
      async run(bench) {
        await bench.add();
        const job = await bench.take();
        const before = await bench.get(job.id);
        await bench.adapter.refund(job);
        assert.deepEqual(await bench.get(job.id), before);
        await bench.adapter.ack(job);
      },
    },
    {
      title: 'lets the group admit exactly one more job each time',
      only: ['refunds', 'groupHolds'],
      async run(bench) {
        await bench.adapter.refund(await takeFromGroup(bench));
        await bench.adapter.refund(await bench.take());
        assert.deepEqual(await bench.claimIds(), ['c']);
      },
    },
    {
      title: 'does nothing after the lease is lost',
      only: ['refunds', 'groupHolds'],
      async run(bench) {
        const job = await takeFromGroup(bench);
        await bench.adapter.refund({ id: job.id, epoch: job.epoch + 1 });
        await bench.adapter.ack(job);
        await bench.adapter.refund(job);
        assert.deepEqual(await bench.claimIds(), []);
      },
    },
    ...holds,
    {
      title: 'applies again once a short pause and the time of the rate have passed',
      only: ['refunds', 'groupHolds'],
      async run(bench) {
        const perMs = bench.ms(1000);
        await takeFromGroup(bench, { jobs: 1, perMs });
        await bench.adapter.pauseGroup('default', KEY, { forMs: 1 });
        const [second] = await bench.during(bench.claim({ waitMs: HOUR_MS }), perMs, 'a claim after the time of the rate');
        await bench.adapter.refund(second!);
        assert.equal((await bench.claim())[0]?.id, 'c');
      },
    },
    {
      title: 'removes one start from the rate of the queue, and wakes a waiting claim',
      only: ['refunds'],
      async run(bench) {
        await bench.addAll(5);
        const rate = { jobs: 2, perMs: HOUR_MS };
        const [job] = await bench.claim({ limit: 2, rate });
        const waiting = bench.claim({ limit: 5, rate, waitMs: HOUR_MS });
        await bench.advance(20);
        await bench.adapter.refund(job!, { claimedWithRate: true });
        assert.equal((await bench.during(waiting, 100, 'a claim after the refund')).length, 1);
        assert.deepEqual(await bench.claim({ rate }), []);
      },
    },
    {
      title: 'leaves the rate of the queue alone if the claim had none, or if the lease is lost',
      async run(bench) {
        await bench.addAll(3);
        const [unlimited] = await bench.claim();
        const [limited] = await bench.claim({ rate: HOURLY });
        await bench.adapter.refund(unlimited!);
        await bench.adapter.ack(limited!);
        await bench.adapter.refund(limited!, { claimedWithRate: true });
        assert.deepEqual(await bench.claim({ rate: HOURLY }), []);
      },
    },
    {
      title: 'keeps the run time of a job that is released or requeued without a delay',
      only: ['refunds'],
      async run(bench) {
        const { runAt } = await bench.get(await bench.add());
        await bench.advance(20);
        await bench.adapter.release(await bench.take());
        await bench.adapter.requeue(await bench.take(), 'lease_expired');
        assert.equal((await bench.take()).runAt, runAt);
      },
    },
  ],
};
