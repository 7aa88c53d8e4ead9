import assert from '../assert.js';
import { pending, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const DAY_MS = 86_400_000;

async function claimedIds(bench: Workbench, limit = 1000, queue = 'default'): Promise<string[]> {
  return (await bench.claim({ limit, queue })).map(({ id }) => id);
}

export const delayed: KitChapter = {
  title: 'delayed jobs',
  cases: [
    {
      title: 'delivers a delayed job when it is due, and not before',
      async run(bench) {
        const id = await bench.add({ delayMs: bench.ms(300) });
        const job = await bench.get(id);
        assert.deepEqual([job.state, job.runAt], ['delayed', job.createdAt + bench.ms(300)]);
        await bench.advance(bench.ms(150));
        assert.deepEqual(await claimedIds(bench), []);
        await bench.advance(bench.ms(160));
        assert.deepEqual(await claimedIds(bench), [id]);
      },
    },
    {
      title: 'delivers it at the exact millisecond',
      only: ['unshared'],
      async run(bench) {
        const id = await bench.add({ delayMs: 300 });
        await bench.advance(299);
        assert.deepEqual(await claimedIds(bench), []);
        await bench.advance(1);
        assert.deepEqual(await claimedIds(bench), [id]);
      },
    },
    {
      title: 'treats a delay of 0 and a runAt in the past as now',
      async run(bench) {
        const first = await bench.add({ delayMs: 0 });
        const { createdAt } = await bench.get(first);
        const later = await bench.addAll(3, (i) => ({ runAt: [0, createdAt - DAY_MS, createdAt][i]! }));
        for (const id of later) assert.equal((await bench.get(id)).state, 'ready');
        assert.deepEqual(await claimedIds(bench), [first, ...later], 'in the order of enqueue');
      },
    },
    {
      title: 'delivers a job with runAt when the wall clock reaches that time',
      async run(bench) {
        const { createdAt } = await bench.get(await bench.add({ queue: 'probe' }));
        const id = await bench.add({ runAt: createdAt + bench.ms(500) });
        const job = await bench.get(id);
        assert.deepEqual([job.state, job.runAt], ['delayed', createdAt + bench.ms(500)]);
        await bench.advance(bench.ms(200));
        assert.deepEqual(await claimedIds(bench), []);
        await bench.advance(bench.ms(310));
        assert.deepEqual(await claimedIds(bench), [id]);
      },
    },
    {
      title: 'makes the due jobs of all queues ready on a claim, in due order',
      async run(bench) {
        const delays = [50, 10, 40, 20, 30];
        const ids = await bench.addAll(5, (i) => ({ delayMs: delays[i]! }));
        await bench.advance(60);
        assert.equal((await bench.get(ids[0]!)).state, 'delayed', 'no claim has been made since they became due');
        assert.deepEqual(await claimedIds(bench, 1, 'another'), []);
        assert.equal((await bench.get(ids[0]!)).state, 'ready');
        assert.deepEqual(
          await claimedIds(bench),
          [1, 3, 4, 2, 0].map((i) => ids[i]),
        );
      },
    },
    {
      title: 'delivers jobs that are due at the same time in the order of their arrival, whatever their ids are',
      async run(bench) {
        const { createdAt } = await bench.get(await bench.add({ queue: 'probe' }));
        const ids = ['b', '9', '10', 'a', '11', 'B', '1'];
        const runAt = createdAt + bench.ms(500);
        await bench.addAll(4, (i) => ({ id: ids[i]!, runAt }));
        await bench.addAll(3, (i) => ({ id: ids[4 + i]!, runAt }));
        await bench.advance(bench.ms(510));
        assert.deepEqual(await claimedIds(bench), ids);
      },
    },
    {
      title: 'places a due job within its priority, either by its run time or after the ready jobs',
      async run(bench) {
        const [due, dueHigh] = await bench.addAll(2, (i) => ({ delayMs: 5, priority: i === 0 ? 5 : 9 }));
        await bench.advance(20);
        const ready = await bench.add();
        const [first, ...others] = await claimedIds(bench);
        assert.equal(first, dueHigh);
        assert.deepEqual(new Set(others), new Set([ready, due]));
      },
    },
    {
      title: 'makes at most 100 jobs ready per claim, earliest first, and loses none of 250',
      async run(bench) {
        const ids = await bench.addAll(250, (i) => ({ delayMs: 260 - i }));
        await bench.advance(300);
        const earliest = [...ids].reverse();
        assert.deepEqual(await claimedIds(bench), earliest.slice(0, 100));
        assert.equal((await bench.adapter.counts()).delayed, 150);
        assert.deepEqual(await claimedIds(bench, 1000, 'another'), []);
        assert.deepEqual([(await bench.adapter.counts()).delayed, (await bench.adapter.counts()).ready], [50, 100]);
        assert.deepEqual(await claimedIds(bench), earliest.slice(100));
        assert.deepEqual(await claimedIds(bench), []);
      },
    },
    {
      title: 'makes due jobs ready without a claim',
      async run(bench) {
        await bench.addAll(3, (i) => ({ delayMs: i === 0 ? 3_600_000 : 10 }));
        await bench.advance(50);
        await bench.adapter.readyDueJobs();
        const { delayed, ready } = await bench.adapter.counts();
        assert.deepEqual({ delayed, ready }, { delayed: 1, ready: 2 });
      },
    },
    {
      title: 'does not run a job early if its delay exceeds the limit of a timer',
      async run(bench) {
        await bench.addAll(4, (i) => ({ delayMs: [2 ** 31 - 1, 2 ** 31, 2 ** 32, 1e12][i]! }));
        const waiting = bench.claim({ waitMs: 100 });
        assert.deepEqual(await bench.during(waiting, 200, 'a claim that times out'), []);
        assert.equal((await bench.adapter.counts()).delayed, 4);
      },
    },
    {
      title: 'delivers a job whose delay exceeds the limit of a timer to a claim that waits all that time',
      only: ['unshared'],
      async run(bench) {
        const delays = [2 ** 31 - 1, 2 ** 31 + 1000, 2 ** 32];
        const ids = await bench.addAll(3, (i) => ({ delayMs: delays[i]! }));
        let passed = 0;
        for (const [i, delay] of delays.entries()) {
          const waiting = bench.claim({ waitMs: 2 ** 33 });
          await bench.advance(delay - 1 - passed);
          await pending(waiting, `${delay} ms have not passed`);
          await bench.advance(1);
          passed = delay;
          assert.equal((await within(waiting, `the job with a delay of ${delay} ms`))[0]?.id, ids[i]);
        }
      },
    },
    {
      title: 'starts a delayed job only once, because it has no lease that could expire while it waits',
      async run(bench) {
        const id = await bench.add({ delayMs: bench.ms(150) });
        await bench.claim({ leaseMs: 10 });
        await bench.advance(bench.ms(100));
        await bench.adapter.reap(100);
        await bench.advance(bench.ms(60));
        const [job] = await bench.claim({ limit: 5 });
        assert.deepEqual([job!.id, job!.starts, job!.requeues], [id, 1, 0]);
        assert.deepEqual(await claimedIds(bench), []);
      },
    },
    {
      title: 'does not deliver a delayed job that was cancelled',
      async run(bench) {
        const ids = await bench.addAll(30, (i) => ({ delayMs: 1 + (i % 7) }));
        for (const [i, id] of ids.entries()) if (i % 2 === 0) await bench.adapter.cancel(id);
        await bench.advance(20);
        assert.deepEqual((await claimedIds(bench)).sort(), ids.filter((_, i) => i % 2 === 1).sort());
      },
    },
  ],
};
