import assert from '../assert.js';
import type { Lease, StorageAdapter } from '../../contract/index.js';
import { pending, rejects } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';

const NO = { code: 'failed', message: 'no' } as const;

/** All ways to settle a job whose cancellation was requested, except an ack. */
const ENDINGS: Readonly<Record<string, (adapter: StorageAdapter, lease: Lease) => Promise<void>>> = {
  'a nack': (adapter, lease) => adapter.nack(lease, NO, { retryInMs: 0 }),
  'a nack with a retry': (adapter, lease) => adapter.nack(lease, NO, { retryInMs: 50_000 }),
  'a final nack': (adapter, lease) => adapter.nack(lease, NO, { dead: true }),
  'a release': (adapter, lease) => adapter.release(lease),
  'a delayed release': (adapter, lease) => adapter.release(lease, { inMs: 50_000 }),
  'a requeue': (adapter, lease) => adapter.requeue(lease, 'hung'),
};

const endings: KitCase[] = Object.entries(ENDINGS).map(([what, end]) => ({
  title: `cancels an active job when ${what} settles its delivery, without using an attempt`,
  async run(bench) {
    const id = await bench.add({ maxAttempts: 1, maxRequeues: 0 });
    const lease = await bench.take();
    await bench.adapter.cancel(id);
    await end(bench.adapter, lease);
    const job = await bench.get(id);
    assert.equal(job.state, 'cancelled');
    assert.deepEqual([job.starts, job.attempts, job.requeues, job.releases], [1, 0, 0, 0]);
    assert.ok(job.finishedAt !== null);
    await end(bench.adapter, lease); // Any settle can be repeated (R4).
    await rejects(bench.adapter.ack(lease), 'lease_lost');
    assert.deepEqual(await bench.get(id), job);
    await bench.advance(10);
    assert.deepEqual(await bench.claim({ limit: 10 }), []);
  },
}));

export const cancel: KitChapter = {
  title: 'cancel',
  cases: [
    {
      title: 'cancels a delayed or ready job at once',
      async run(bench) {
        const ids = await bench.addAll(2, (i) => (i === 0 ? {} : { delayMs: 50 }));
        for (const id of ids) {
          const before = await bench.get(id);
          const job = await bench.adapter.cancel(id);
          assert.ok(job.finishedAt !== null);
          assert.deepEqual(job, { ...before, state: 'cancelled', finishedAt: job.finishedAt });
          assert.deepEqual(await bench.get(id), job);
        }
        await bench.advance(60);
        assert.deepEqual(await bench.claim({ limit: 10 }), []);
        assert.equal((await bench.adapter.counts()).cancelled, 2);
      },
    },
    {
      title: 'cancels a job that waits for another attempt',
      async run(bench) {
        const id = await bench.add();
        await bench.adapter.nack(await bench.take(), NO, { retryInMs: 20 });
        const job = await bench.adapter.cancel(id);
        assert.deepEqual([job.state, job.attempts, job.error?.code], ['cancelled', 1, 'failed']);
        await bench.advance(30);
        assert.deepEqual(await bench.claim(), []);
      },
    },
    {
      title: 'keeps an active job active, and reports the cancellation to its worker through extend',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        const job = await bench.adapter.cancel(id);
        assert.deepEqual(job, { ...lease, cancelRequested: true });
        assert.deepEqual(await bench.adapter.extend([{ lease }], 1000), ['cancel_requested']);
        assert.deepEqual(await bench.adapter.cancel(id), job, 'a second cancel returns the same job');
        assert.deepEqual(await bench.get(id), job);
      },
    },
    ...endings,
    {
      title: 'rejects the ack of a job whose cancellation was requested with lease_lost, and cancels the job',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        await bench.adapter.cancel(id);
        await rejects(bench.adapter.ack(lease, 'result'), 'lease_lost');
        const job = await bench.get(id);
        assert.deepEqual([job.state, job.result, job.starts, job.attempts + job.requeues + job.releases], ['cancelled', null, 1, 0]);
        await rejects(bench.adapter.ack(lease, 'result'), 'lease_lost', 'a repeated ack is rejected too');
        await rejects(bench.adapter.release(lease), 'lease_lost', 'the delivery has finished');
      },
    },
    {
      title: 'rejects a finished or unknown job',
      async run(bench) {
        await bench.addAll(3);
        const [done, dead, cancelled] = await bench.claim({ limit: 3 });
        await bench.adapter.ack(done!);
        await bench.adapter.nack(dead!, NO, { dead: true });
        await bench.adapter.cancel(cancelled!.id);
        await bench.adapter.release(cancelled!);
        for (const { id } of [done!, dead!, cancelled!]) {
          const before = await bench.get(id);
          await rejects(bench.adapter.cancel(id), 'already_finished');
          assert.deepEqual(await bench.get(id), before);
        }
        await rejects(bench.adapter.cancel('missing'), 'not_found');
      },
    },
    {
      title: 'lets exactly one of a concurrent cancel and ack succeed',
      async run(bench) {
        for (const cancelFirst of [true, false]) {
          const id = await bench.add();
          const lease = await bench.take();
          const acking = (): Promise<unknown> => bench.adapter.ack(lease);
          const cancelling = (): Promise<unknown> => bench.adapter.cancel(id);
          const calls = cancelFirst ? [cancelling(), acking()] : [acking(), cancelling()];
          const [first, second] = await Promise.allSettled(calls);
          const ack = cancelFirst ? second! : first!;
          const { state } = await bench.get(id);
          assert.equal(state, ack.status === 'fulfilled' ? 'done' : 'cancelled');
        }
      },
    },
    {
      title: 'either withholds a job or notifies its worker when a claim and a cancel are concurrent',
      async run(bench) {
        for (let round = 0; round < 10; round++) {
          const id = await bench.add();
          const claiming = bench.claim();
          const cancelling = bench.adapter.cancel(id);
          const [jobs] = await Promise.all([claiming, cancelling]);
          const outcomes = await bench.adapter.extend(
            jobs.map((lease) => ({ lease })),
            1000,
          );
          if (jobs.length === 0) assert.equal((await bench.get(id)).state, 'cancelled');
          else assert.deepEqual(outcomes, ['cancel_requested']);
          for (const job of jobs) await bench.adapter.release(job);
        }
      },
    },
    {
      title: 'does not wake a claim',
      async run(bench) {
        const id = await bench.add({ delayMs: 50_000 });
        const controller = new AbortController();
        const waiting = bench.claim({ waitMs: 60_000, signal: controller.signal });
        await bench.adapter.cancel(id);
        await pending(waiting, 'a cancelled job cannot be claimed');
        controller.abort();
        assert.deepEqual(await waiting, []);
      },
    },
  ],
};
