import assert from '../assert.js';
import type { JobRecord, Lease, StorageAdapter } from '../../contract/index.js';
import { assertRising, rejects } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const FAILED = { code: 'failed', message: 'no' } as const;

const SETTLES: Readonly<Record<string, (adapter: StorageAdapter, lease: Lease) => Promise<void>>> = {
  ack: (adapter, lease) => adapter.ack(lease, 'late'),
  nack: (adapter, lease) => adapter.nack(lease, { code: 'crashed', message: 'late' }, { retryInMs: 7 }),
  release: (adapter, lease) => adapter.release(lease, { inMs: 7 }),
  requeue: (adapter, lease) => adapter.requeue(lease, 'lease_expired'),
};

/** The ways to lose a lease. The late worker then makes only other calls, because repeating the same call succeeds (R4). */
const ENDS: Readonly<Record<string, (bench: Workbench, lease: JobRecord) => Promise<unknown>>> = {
  'was acked': ({ adapter }, lease) => adapter.ack(lease, 'in time'),
  'was nacked': ({ adapter }, lease) => adapter.nack(lease, FAILED, { retryInMs: 0 }),
  'was nacked without a retry': ({ adapter }, lease) => adapter.nack(lease, FAILED, { dead: true }),
  'was released': ({ adapter }, lease) => adapter.release(lease),
  'was released with a delay': ({ adapter }, lease) => adapter.release(lease, { inMs: 50_000 }),
  'was requeued': ({ adapter }, lease) => adapter.requeue(lease, 'hung'),
  'was requeued and claimed again': (bench, lease) => bench.adapter.requeue(lease, 'hung').then(() => bench.take()),
  'was released and claimed again': (bench, lease) => bench.adapter.release(lease).then(() => bench.take()),
  'was cancelled and then acked': ({ adapter }, lease) => adapter.cancel(lease.id).then(() => adapter.ack(lease).catch(() => undefined)),
  'was nacked without a retry and redriven': ({ adapter }, lease) =>
    adapter.nack(lease, FAILED, { dead: true }).then(() => adapter.redrive(lease.id)),
  'was acked and pruned': async (bench, lease) => {
    await bench.adapter.ack(lease);
    await bench.advance(10);
    await bench.adapter.prune({ keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 0 });
  },
};

async function refuseAllSettles(bench: Workbench, lease: Lease, why: string): Promise<void> {
  const before = await bench.adapter.get(lease.id);
  for (const [verb, settle] of Object.entries(SETTLES))
    await rejects(settle(bench.adapter, lease), 'lease_lost', `${verb} is refused: ${why}`);
  const progress = { percent: 50, note: 'late' };
  assert.deepEqual(await bench.adapter.extend([{ lease, progress, log: ['late'] }], 1000), ['lost'], `extend returns lost: ${why}`);
  assert.deepEqual(await bench.adapter.get(lease.id), before, `the rejected calls changed nothing: ${why}`);
}

const stale: KitCase[] = Object.entries(ENDS).map(([how, end]) => ({
  title: `rejects every call of a worker whose lease ${how}`,
  async run(bench) {
    await bench.add();
    const lease = await bench.take();
    await end(bench, lease);
    await refuseAllSettles(bench, { id: lease.id, epoch: lease.epoch }, `the lease ${how}`);
  },
}));

export const lease: KitChapter = {
  title: 'leases and epochs (R3)',
  cases: [
    ...stale,
    {
      title: 'rejects an epoch that was never issued, and a job that is unknown or not active',
      async run(bench) {
        const waiting = await bench.add();
        const held = await bench.take();
        const delayed = await bench.add({ delayMs: 100_000 });
        for (const id of [waiting, delayed, 'missing']) {
          for (const epoch of [0, held.epoch - 1, held.epoch + 1, Number.MAX_SAFE_INTEGER].filter((e) => e >= 0)) {
            await refuseAllSettles(bench, { id, epoch }, `${id} is not held with epoch ${epoch}`);
          }
        }
        await bench.adapter.ack(held);
      },
    },
    {
      title: 'rejects the epoch of another job',
      async run(bench) {
        await bench.addAll(2);
        const first = await bench.take();
        await bench.adapter.release(first);
        const [second, again] = await bench.claim({ limit: 2 });
        assert.notEqual(again!.epoch, first.epoch);
        await bench.adapter.ack(second!);
        await refuseAllSettles(bench, { id: first.id, epoch: first.epoch }, 'another job had this epoch too');
      },
    },
    {
      title: 'increases the epoch with every claim and every requeue, whatever else happens to the job',
      async run(bench) {
        const id = await bench.add({ maxAttempts: 3, backoff: { baseMs: 0, capMs: 0 } });
        const epochs: number[] = [];
        const take = async (): Promise<JobRecord> => {
          const job = await bench.take();
          epochs.push(job.epoch);
          return job;
        };
        for (let round = 0; round < 2; round++) {
          await bench.adapter.release(await take());
          await bench.adapter.requeue(await take(), 'hung');
          epochs.push((await bench.get(id)).epoch);
          await bench.adapter.nack(await take(), FAILED, { retryInMs: 3 });
          await bench.advance(10);
          await bench.adapter.requeue(await take(), 'lease_expired');
          epochs.push((await bench.get(id)).epoch);
          await bench.adapter.nack(await take(), FAILED, { dead: true });
          assert.equal((await bench.adapter.redrive(id)).epoch, epochs.at(-1), 'a redrive keeps the epoch');
        }
        await bench.adapter.ack(await take());
        assertRising(epochs, 'epochs');
        assert.ok(epochs.every(Number.isSafeInteger));
      },
    },
    {
      title: 'keeps the epoch through a nack, a release and an ack',
      async run(bench) {
        const id = await bench.add();
        const endings = [
          (lease: Lease) => bench.adapter.nack(lease, FAILED, { retryInMs: 0 }),
          (lease: Lease) => bench.adapter.release(lease),
          (lease: Lease) => bench.adapter.ack(lease),
        ];
        for (const end of endings) {
          const { epoch } = await bench.take();
          await end({ id, epoch });
          assert.equal((await bench.get(id)).epoch, epoch);
        }
      },
    },
    {
      title: 'accepts one of a concurrent ack and nack, and rejects the other',
      async run(bench) {
        for (const ackFirst of [true, false]) {
          const id = await bench.add();
          const held = await bench.take();
          const ack = (): Promise<void> => bench.adapter.ack(held);
          const nack = (): Promise<void> => bench.adapter.nack(held, FAILED, { dead: true });
          const calls = ackFirst ? [ack(), nack()] : [nack(), ack()];
          const results = await Promise.allSettled(calls);
          const won = results.findIndex(({ status }) => status === 'fulfilled');
          assert.equal(results.filter(({ status }) => status === 'fulfilled').length, 1);
          await rejects(calls[1 - won]!, 'lease_lost');
          assert.equal((await bench.get(id)).state, (won === 0) === ackFirst ? 'done' : 'dead', 'the job reflects the call that succeeded');
        }
      },
    },
    {
      title: 'accepts exactly one of many different concurrent settles',
      async run(bench) {
        for (let round = 0; round < 10; round++) {
          const id = await bench.add({ backoff: { baseMs: 0, capMs: 0 } });
          const held = (await bench.claim({ limit: 10 })).find((job) => job.id === id)!;
          const calls = Object.values(SETTLES).flatMap((settle) => [settle(bench.adapter, held)]);
          const results = await Promise.allSettled(calls);
          assert.equal(results.filter(({ status }) => status === 'fulfilled').length, 1);
          const { attempts, requeues, releases, starts } = await bench.get(id);
          assert.ok(starts === 1 && attempts + requeues + releases <= 1, 'a delivery is settled once');
        }
      },
    },
    {
      title: 'compares the epoch as well as the state, so that a late settle does not affect the next delivery',
      async run(bench) {
        const id = await bench.add();
        const first = await bench.take();
        await bench.adapter.nack(first, FAILED, { retryInMs: 0 });
        const second = await bench.take();
        await rejects(bench.adapter.requeue(first, 'hung'), 'lease_lost');
        assert.deepEqual(await bench.get(id), second, 'the second delivery continues');
        await bench.adapter.ack(second);
      },
    },
  ],
};
