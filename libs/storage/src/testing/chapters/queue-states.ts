import { LIMITS, noJobs } from '../../contract/index.js';
import assert from '../assert.js';
import type { KitChapter } from '../kit-case.js';

const HOUR_MS = 3_600_000;

export const queueStates: KitChapter = {
  title: 'the jobs of each queue by state',
  cases: [
    {
      title: 'are counted until the last job of the queue is deleted, even if only dead jobs remain',
      async run(bench) {
        const dead = await bench.add({ queue: 'mail' });
        await bench.adapter.nack(await bench.take('mail'), { code: 'failed', message: 'no' }, { dead: true });
        await bench.addAll(4);
        await bench.adapter.ack(await bench.take());
        await bench.adapter.cancel(await bench.add());
        await bench.addAll(3, () => ({ delayMs: HOUR_MS }));
        if (bench.capabilities.persistent) await bench.reopen();
        await bench.take();
        const busy = { queue: 'default', counts: { delayed: 3, ready: 2, active: 1, done: 1, dead: 0, cancelled: 1 } };
        const mail = { queue: 'mail', counts: { ...noJobs(), dead: 1 } };
        assert.deepEqual(await bench.adapter.queueStates(), { queues: [busy, mail], partial: [] });
        const { adapter } = bench;
        const recent = await adapter.recentCounts();
        if (recent?.ageMs === 0) {
          const [counts, queues, states, backlog] = await Promise.all([
            adapter.counts(),
            adapter.queues(),
            adapter.queueStates(),
            adapter.backlog(),
          ]);
          assert.deepEqual(recent, { ageMs: 0, counts, queues, states, backlog });
        }
        for (const name of ['default', 'mail', 'unused']) {
          const isWanted = ({ queue }: { queue: string }): boolean => queue === name;
          assert.deepEqual((await bench.adapter.queueStates(name)).queues.filter(isWanted), [busy, mail].filter(isWanted));
        }
        await bench.adapter.forget(dead);
        assert.deepEqual((await bench.adapter.queueStates()).queues, [busy]);
      },
    },
    {
      title: 'are either exact or marked as partial',
      async run(bench) {
        const { length } = await bench.addAll(LIMITS.list + 1, () => ({ delayMs: HOUR_MS }));
        const { queues, partial } = await bench.adapter.queueStates();
        const { delayed } = queues[0]!.counts;
        assert.ok(partial.includes('delayed') ? delayed <= length : delayed === length, `${delayed} of ${length} jobs are counted`);
      },
    },
  ],
};
