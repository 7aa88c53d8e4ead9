import assert from '../assert.js';
import type { JobRecord } from '../../contract/index.js';
import { pending, turns, within } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const LONG_MS = 60_000;

/** An operation that makes a job ready and returns its id. */
type Waker = (bench: Workbench, lease: JobRecord) => Promise<string>;

const WAKERS: Readonly<Record<string, Waker>> = {
  'an enqueue': (bench) => bench.add(),
  'a release': (bench, lease) => bench.adapter.release(lease).then(() => lease.id),
  'a requeue': (bench, lease) => bench.adapter.requeue(lease, 'hung').then(() => lease.id),
  'an immediate retry': (bench, lease) =>
    bench.adapter.nack(lease, { code: 'failed', message: 'no' }, { retryInMs: 0 }).then(() => lease.id),
  'a redrive': async (bench, lease) => {
    await bench.adapter.nack(lease, { code: 'failed', message: 'no' }, { dead: true });
    return (await bench.adapter.redrive(lease.id)).id;
  },
};

const wakes: KitCase[] = Object.entries(WAKERS).map(([what, wake]) => ({
  title: `is woken by ${what}`,
  async run(bench) {
    await bench.add();
    const lease = await bench.take();
    const waiting = bench.claim({ waitMs: LONG_MS });
    await pending(waiting, 'the claim waits while nothing is ready');
    const id = await wake(bench, lease);
    const jobs = await within(waiting, `a claim that is woken by ${what}`);
    assert.deepEqual(
      jobs.map((job) => job.id),
      [id],
    );
  },
}));

export const longPoll: KitChapter = {
  title: 'a waiting claim',
  cases: [
    ...wakes,
    {
      title: 'is woken when a job becomes due, and not before',
      async run(bench) {
        const id = await bench.add({ delayMs: bench.ms(200) });
        const waiting = bench.claim({ waitMs: LONG_MS });
        await bench.advance(bench.ms(100));
        await pending(waiting, 'the job is not due yet');
        const jobs = await bench.during(waiting, bench.ms(200), 'a claim that is woken by a due job');
        assert.deepEqual(
          jobs.map((job) => job.id),
          [id],
        );
      },
    },
    {
      title: 'is woken by a job with a shorter delay that arrives while it waits',
      async run(bench) {
        await bench.add({ delayMs: LONG_MS });
        const waiting = bench.claim({ waitMs: LONG_MS });
        await pending(waiting, 'nothing is due');
        const id = await bench.add({ delayMs: 20 });
        const jobs = await bench.during(waiting, 100, 'a claim that is woken by the earlier job');
        assert.equal(jobs[0]?.id, id);
      },
    },
    {
      title: 'returns no jobs after waitMs, and not before',
      async run(bench) {
        const waiting = bench.claim({ waitMs: bench.ms(200) });
        await bench.advance(bench.ms(100));
        await pending(waiting, 'waitMs has not passed');
        assert.deepEqual(await bench.during(waiting, bench.ms(300), 'a claim that times out'), []);
      },
    },
    {
      title: 'returns the ready jobs immediately, without waiting for more',
      async run(bench) {
        const ids = await bench.addAll(2);
        const jobs = await within(bench.claim({ limit: 5, waitMs: LONG_MS }), 'a claim with a ready job');
        assert.deepEqual(
          jobs.map(({ id }) => id),
          ids,
        );
      },
    },
    {
      title: 'returns no jobs immediately if it is aborted during or before the call',
      async run(bench) {
        const controller = new AbortController();
        const waiting = bench.claim({ waitMs: LONG_MS, signal: controller.signal });
        await pending(waiting, 'the claim waits');
        controller.abort();
        assert.deepEqual(await within(waiting, 'an aborted claim'), []);
        assert.deepEqual(await within(bench.claim({ waitMs: LONG_MS, signal: controller.signal }), 'a claim that was already aborted'), []);
      },
    },
    {
      title: 'does not lose a job that arrives after the abort',
      async run(bench) {
        const controller = new AbortController();
        const waiting = bench.claim({ waitMs: LONG_MS, signal: controller.signal });
        await pending(waiting, 'the claim waits');
        controller.abort();
        const id = await bench.add();
        assert.deepEqual(await within(waiting, 'an aborted claim'), []);
        const job = await bench.take();
        assert.deepEqual([job.id, job.starts - job.releases, job.attempts, job.requeues], [id, 1, 0, 0]);
      },
    },
    {
      title: 'either delivers a job that arrives together with the abort, or releases it without using an attempt',
      async run(bench) {
        for (const turnsBefore of [0, 1, 2, 3]) {
          const controller = new AbortController();
          const waiting = bench.claim({ waitMs: LONG_MS, signal: controller.signal });
          await pending(waiting, 'the claim waits');
          const adding = bench.add();
          await turns(turnsBefore);
          controller.abort();
          const id = await adding;
          const given = await within(waiting, 'an aborted claim');
          const job = given[0] ?? (await bench.during(bench.claim({ waitMs: 100 }), 200, 'the next claim'))[0];
          assert.equal(job?.id, id);
          assert.deepEqual([job.attempts, job.requeues], [0, 0]);
          await bench.adapter.ack(job);
        }
      },
    },
    {
      title: 'takes no later job after it was aborted or timed out',
      async run(bench) {
        const controller = new AbortController();
        const aborted = Array.from({ length: 5 }, () => bench.claim({ waitMs: LONG_MS, signal: controller.signal }));
        const ended = bench.claim({ waitMs: 10 });
        await bench.during(ended, 50, 'a claim that times out');
        controller.abort();
        await Promise.all(aborted);
        const ids = await bench.addAll(10);
        assert.deepEqual(
          (await bench.claim({ limit: 20 })).map(({ id }) => id),
          ids,
        );
      },
    },
    {
      title: 'gives each new job to one waiting claim, and the other claims keep waiting',
      async run(bench) {
        const controller = new AbortController();
        const claims = Array.from({ length: 4 }, () => bench.claim({ waitMs: LONG_MS, signal: controller.signal }));
        await pending(Promise.race(claims), 'all of them wait');
        const ids = await bench.addAll(3);
        const given: JobRecord[] = [];
        const open = new Set(claims);
        const three = new Promise<void>((resolve) => {
          for (const waiting of claims) {
            void waiting.then((jobs) => {
              given.push(...jobs);
              open.delete(waiting);
              if (given.length === ids.length) resolve();
            });
          }
        });
        await within(three, 'three jobs for three claims');
        await pending(Promise.all(open), 'the fourth claim keeps waiting');
        assert.deepEqual(given.map(({ id }) => id).sort(), [...ids].sort());
        const [waiting] = [...open]; // This must be read before the claim receives the last job.
        const last = await bench.add();
        assert.equal((await within(waiting!, 'the fourth claim'))[0]?.id, last);
        controller.abort();
      },
    },
    {
      title: 'is not woken by activity in another queue',
      async run(bench) {
        const controller = new AbortController();
        const waiting = bench.claim({ queue: 'mine', waitMs: LONG_MS, signal: controller.signal });
        await bench.addAll(3, (i) => ({ queue: 'other', ...(i === 2 && { delayMs: 5 }) }));
        await bench.claim({ queue: 'other', limit: 5 });
        await bench.advance(20);
        await bench.claim({ queue: 'other', limit: 5 });
        await pending(waiting, 'no job has arrived in its queue');
        const id = await bench.add({ queue: 'mine' });
        assert.equal((await within(waiting, 'a claim with a ready job'))[0]?.id, id);
      },
    },
    {
      title: 'is not woken by a job that was cancelled before it could be claimed',
      async run(bench) {
        await bench.adapter.cancel(await bench.add());
        const waiting = bench.claim({ waitMs: LONG_MS });
        await pending(waiting, 'a cancelled job cannot be claimed');
        const id = await bench.add();
        assert.equal((await within(waiting, 'a claim with a ready job'))[0]?.id, id);
      },
    },
    {
      title: 'is woken in each of a hundred queues whose jobs become due at the same time',
      async run(bench) {
        const queues = Array.from({ length: 100 }, (_, i) => `q${i}`);
        const claims = queues.map((queue) => bench.claim({ queue, waitMs: LONG_MS }));
        const ids = await bench.addAll(300, (i) => ({ queue: queues[i % 100]!, delayMs: 50 }));
        const given = await bench.during(Promise.all(claims), 100, 'a claim for every queue');
        assert.deepEqual(
          given.map((jobs) => jobs[0]?.id),
          ids.slice(0, 100),
        );
      },
    },
  ],
};
