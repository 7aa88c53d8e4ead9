import assert from '../assert.js';
import { LIMITS } from '../../contract/index.js';
import { rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';

export const pause: KitChapter = {
  title: 'pause, resume and queues',
  cases: [
    {
      title: 'delivers no jobs of a paused queue, and all of them in order after resume',
      async run(bench) {
        const ids = await bench.addAll(3);
        const other = await bench.add({ queue: 'other' });
        await bench.adapter.pause('default');
        assert.deepEqual(await bench.claim({ limit: 3 }), []);
        assert.equal((await bench.take('other')).id, other);
        await bench.adapter.resume('default');
        assert.deepEqual(
          (await bench.claim({ limit: 3 })).map(({ id }) => id),
          ids,
        );
      },
    },
    {
      title: 'reports whether a queue is paused',
      async run({ adapter }) {
        await adapter.pause('default');
        assert.deepEqual([await adapter.isPaused('default'), await adapter.isPaused('other')], [true, false]);
        await adapter.resume('default');
        assert.equal(await adapter.isPaused('default'), false);
      },
    },
    {
      title: 'lets running jobs continue, and accepts jobs that are enqueued, retried, due or redriven',
      async run(bench) {
        await bench.addAll(3);
        const [done, failed, dead] = await bench.claim({ limit: 3 });
        const due = await bench.add({ delayMs: 50 });
        await bench.adapter.pause('default');
        assert.deepEqual(await bench.adapter.extend([{ lease: done! }], 600_000), ['held']);
        await bench.adapter.ack(done!);
        await bench.adapter.nack(failed!, { code: 'failed', message: 'no' }, { retryInMs: 0 });
        await bench.adapter.nack(dead!, { code: 'failed', message: 'no' }, { dead: true });
        await bench.adapter.redrive(dead!.id);
        const fresh = await bench.add();
        await bench.advance(60);
        assert.deepEqual(await bench.claim({ limit: 9 }), []);
        await bench.adapter.resume('default');
        const claimed = await bench.claim({ limit: 9 });
        assert.deepEqual(new Set(claimed.map(({ id }) => id)), new Set([failed!.id, dead!.id, fresh, due]));
      },
    },
    {
      title: 'can be repeated, and works on a queue without jobs',
      async run(bench) {
        for (let i = 0; i < 2; i++) await bench.adapter.pause('new');
        const id = await bench.add({ queue: 'new' });
        assert.deepEqual(await bench.claim({ queue: 'new' }), []);
        for (let i = 0; i < 2; i++) await bench.adapter.resume('new');
        assert.equal((await bench.take('new')).id, id);
        await bench.adapter.resume('never-paused');
      },
    },
    {
      title: 'keeps a claim waiting during the pause, and serves it after resume',
      async run(bench) {
        await bench.adapter.pause('default');
        const waiting = bench.claim({ waitMs: 60_000 });
        const id = await bench.add();
        await bench.adapter.resume('default');
        const [job] = await bench.during(waiting, 5000, 'the waiting claim resolves');
        assert.equal(job?.id, id);
      },
    },
    {
      title: 'counts ready and active jobs by queue, and reports paused queues',
      async run(bench) {
        assert.deepEqual(await bench.adapter.queues(), []);
        await bench.addAll(3, (i) => ({ queue: 'mail', priority: i }));
        await bench.add({ queue: 'later', delayMs: 600_000 });
        const [first] = await bench.addAll(2, () => ({ queue: 'audit' }));
        await bench.take('mail');
        await bench.adapter.pause('empty');
        await bench.adapter.pause('mail');
        await bench.adapter.cancel(first!);
        const audit = await bench.take('audit');
        const [empty, mail] = [
          { queue: 'empty', paused: true, ready: 0, active: 0 },
          { queue: 'mail', paused: true, ready: 2, active: 1 },
        ];
        assert.deepEqual(await bench.adapter.queues(), [{ queue: 'audit', paused: false, ready: 0, active: 1 }, empty, mail]);
        await bench.adapter.ack(audit);
        assert.deepEqual(await bench.adapter.queues(), [empty, mail]);
      },
    },
    {
      title: 'rejects a pause beyond the limit, unless the queue is already paused',
      async run(bench) {
        for (let i = 0; i < LIMITS.pausedQueues; i++) await bench.adapter.pause(`queue-${i}`);
        await rejectsField(bench.adapter.pause('more'), 'queue', 'a pause beyond the limit');
        await bench.adapter.pause('queue-0');
        await bench.adapter.resume('queue-1');
        await bench.adapter.pause('more');
        assert.equal((await bench.adapter.queues()).length, LIMITS.pausedQueues);
      },
    },
    {
      title: 'keeps pauses and resumes across a crash and a clean close',
      only: ['persistent'],
      async run(bench) {
        const [mail, other] = [await bench.add({ queue: 'mail' }), await bench.add({ queue: 'other' })];
        for (const queue of ['mail', 'other']) await bench.adapter.pause(queue);
        await bench.adapter.resume('other');
        // This writes enough data that a write-ahead log deletes its first segment.
        for (let i = 0; i < 20; i++) {
          await bench.addAll(20, () => ({ queue: 'busy' }));
          for (const job of await bench.claim({ queue: 'busy', limit: 20 })) await bench.adapter.ack(job);
          await bench.adapter.prune({ keepFinishedMs: 0, keepFinished: 1, keepDeadMs: 0 });
        }
        for (const end of ['crash', 'reopen'] as const) {
          await bench[end]();
          assert.deepEqual(await bench.adapter.queues(), [
            { queue: 'mail', paused: true, ready: 1, active: 0 },
            { queue: 'other', paused: false, ready: 1, active: 0 },
          ]);
          assert.deepEqual(await bench.claim({ queue: 'mail' }), []);
        }
        assert.equal((await bench.take('other')).id, other);
        await bench.adapter.resume('mail');
        await bench.crash();
        assert.equal((await bench.take('mail')).id, mail);
      },
    },
  ],
};
