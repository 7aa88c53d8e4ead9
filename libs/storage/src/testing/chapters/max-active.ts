import assert from '../assert.js';
import { pending, rejectsField, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';

const LONG_MS = 60_000;

export const maxActive: KitChapter = {
  title: 'a claim with maxActive (R20)',
  cases: [
    {
      title: 'counts the active jobs of every claim in its queue, and none of other queues',
      only: ['groups'],
      async run(bench) {
        await bench.addAll(12, (i) => ({ queue: i < 2 ? 'other' : 'default', type: i % 2 === 0 ? 'even' : 'odd' }));
        await bench.claim({ queue: 'other', limit: 2 });
        const first = await bench.take();
        assert.equal((await bench.claim({ limit: 10, maxActive: 3, types: ['odd'] })).length, 2);
        assert.deepEqual(await bench.claim({ limit: 10, maxActive: 3 }), []);
        assert.deepEqual(await bench.claim({ limit: 10, maxActive: 1 }), []);
        await bench.adapter.ack(first);
        assert.equal((await bench.claim({ limit: 10, maxActive: 3 })).length, 1);
        assert.equal((await bench.claim({ limit: 2 })).length, 2, 'a claim without maxActive is not limited');
      },
    },
    {
      title: 'holds when many claims arrive at once',
      only: ['groups'],
      async run(bench) {
        const adapters = [bench.adapter, bench.capabilities.shared ? await bench.second() : bench.adapter];
        await bench.addAll(60);
        for (let round = 0; round < 5; round++) {
          const claims = Array.from({ length: 10 }, (_, i) => bench.claim({ limit: 2, maxActive: 5 }, adapters[i % 2]));
          const jobs = (await Promise.all(claims)).flat();
          assert.equal(jobs.length, 5);
          await Promise.all(jobs.map((job) => bench.adapter.ack(job)));
        }
      },
    },
    {
      title: 'waits at the limit, and gets a job once a delivery is settled, also in another process',
      only: ['groups'],
      async run(bench) {
        const other = bench.capabilities.shared ? await bench.second() : bench.adapter;
        await bench.addAll(5);
        let job = await bench.take();
        for (const settle of [() => bench.adapter.ack(job), () => bench.fail(job, LONG_MS), () => bench.fail(job)]) {
          const waiting = bench.claim({ limit: 10, maxActive: 1, waitMs: LONG_MS }, other);
          await bench.add();
          await pending(waiting, 'the queue is at its limit');
          await settle();
          const jobs = await within(waiting, 'the claim that waits for room');
          assert.equal(jobs.length, 1);
          job = jobs[0]!;
        }
      },
    },
    {
      title: 'is combined with a rate, and uses none of the rate while it is at the limit',
      only: ['groups'],
      async run(bench) {
        await bench.addAll(10);
        const claim = () => bench.claim({ limit: 10, maxActive: 2, rate: { jobs: 3, perMs: LONG_MS } });
        const jobs = await claim();
        assert.deepEqual([jobs.length, (await claim()).length], [2, 0]);
        for (const job of jobs) await bench.adapter.ack(job);
        assert.equal((await claim()).length, 1);
      },
    },
    {
      title: 'is rejected by name if the value is invalid, or if the storage cannot enforce it',
      async run(bench) {
        for (const value of [0, 1.5]) await rejectsField(bench.claim({ maxActive: value }), 'maxActive');
        if (!bench.capabilities.groups) await rejectsField(bench.claim({ maxActive: 1 }), 'maxActive');
      },
    },
  ],
};
