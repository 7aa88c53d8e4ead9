import assert from '../assert.js';
import type { JobError, Lease, StorageAdapter } from '../../contract/index.js';
import { rejects } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';

const NO: JobError = { code: 'failed', message: 'no' };
type Settle = (adapter: StorageAdapter, lease: Lease) => Promise<void>;

/** Each kind of settle, with calls that differ from it in one argument. */
const CALLS: Readonly<Record<string, { readonly call: Settle; readonly others: readonly Settle[] }>> = {
  'an ack': {
    call: (adapter, lease) => adapter.ack(lease, 'result'),
    others: [(adapter, lease) => adapter.ack(lease, 'other result'), (adapter, lease) => adapter.ack(lease)],
  },
  'an ack without result': {
    call: (adapter, lease) => adapter.ack(lease),
    others: [(adapter, lease) => adapter.ack(lease, ''), (adapter, lease) => adapter.ack(lease, 'null')],
  },
  'a nack': {
    call: (adapter, lease) => adapter.nack(lease, NO, { retryInMs: 0 }),
    others: [
      (adapter, lease) => adapter.nack(lease, { ...NO, message: 'other' }, { retryInMs: 0 }),
      (adapter, lease) => adapter.nack(lease, { ...NO, code: 'timeout' }, { retryInMs: 0 }),
      (adapter, lease) => adapter.nack(lease, NO, { retryInMs: 1 }),
      (adapter, lease) => adapter.nack(lease, NO, { dead: true }),
    ],
  },
  'a final nack': {
    call: (adapter, lease) => adapter.nack(lease, NO, { dead: true }),
    others: [(adapter, lease) => adapter.nack(lease, NO, { retryInMs: 0 })],
  },
  'a release': {
    call: (adapter, lease) => adapter.release(lease),
    others: [(adapter, lease) => adapter.release(lease, { inMs: 1 })],
  },
  'a delayed release': {
    call: (adapter, lease) => adapter.release(lease, { inMs: 70_000 }),
    others: [(adapter, lease) => adapter.release(lease)],
  },
  'a requeue': {
    call: (adapter, lease) => adapter.requeue(lease, 'hung'),
    others: [(adapter, lease) => adapter.requeue(lease, 'lease_expired')],
  },
};

const verbs = Object.values(CALLS).map(({ call }) => call);

function repeatCase(what: string): KitCase {
  const { call, others } = CALLS[what]!;
  return {
    title: `accepts ${what} again, and rejects any other call with that lease`,
    async run(bench) {
      const id = await bench.add();
      const lease = await bench.take();
      await call(bench.adapter, lease);
      const after = await bench.get(id);
      await call(bench.adapter, lease);
      for (const other of [...others, ...verbs.filter((verb) => verb !== call)]) await rejects(other(bench.adapter, lease), 'lease_lost');
      await call(bench.adapter, lease);
      assert.deepEqual(await bench.get(id), after, 'the repeats changed nothing');
    },
  };
}

export const repeat: KitChapter = {
  title: 'a repeated settle (R4)',
  cases: [
    ...Object.keys(CALLS).map(repeatCase),
    {
      title: 'accepts two identical concurrent settles, and applies one',
      async run(bench) {
        for (const call of verbs) {
          const id = await bench.add({ queue: 'twice', maxAttempts: 9 });
          const lease = await bench.take('twice');
          await Promise.all([call(bench.adapter, lease), call(bench.adapter, lease), call(bench.adapter, lease)]);
          const { starts, attempts, requeues, releases, state } = await bench.get(id);
          assert.equal(attempts + requeues + releases, state === 'done' ? 0 : 1, 'the delivery was settled once');
          assert.equal(starts, 1);
          if (state === 'ready') await bench.adapter.cancel(id);
        }
      },
    },
    {
      title: 'still remembers the last settle after the job has become due',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        await bench.adapter.nack(lease, NO, { retryInMs: 5 });
        await bench.advance(20);
        await bench.claim({ queue: 'another' });
        assert.equal((await bench.get(id)).state, 'ready');
        await bench.adapter.nack(lease, NO, { retryInMs: 5 });
        assert.equal((await bench.get(id)).attempts, 1);
      },
    },
    {
      title: 'forgets the last settle with the next claim',
      async run(bench) {
        for (const [what, { call }] of Object.entries(CALLS)) {
          const id = await bench.add({ queue: 'claimed' });
          const lease = await bench.take('claimed');
          await call(bench.adapter, lease);
          const [next] = await bench.claim({ queue: 'claimed' });
          if (next !== undefined) {
            await rejects(call(bench.adapter, lease), 'lease_lost', `${what} is not repeated after the next claim`);
            assert.deepEqual(await bench.get(id), next);
          }
        }
      },
    },
    {
      title: 'forgets the last settle with a cancel and with a redrive',
      async run(bench) {
        await bench.add();
        const released = await bench.take();
        await bench.adapter.release(released);
        await bench.adapter.cancel(released.id);
        await rejects(bench.adapter.release(released), 'lease_lost');
        await bench.add();
        const dead = await bench.take();
        await bench.adapter.nack(dead, NO, { dead: true });
        await bench.adapter.redrive(dead.id);
        await rejects(bench.adapter.nack(dead, NO, { dead: true }), 'lease_lost');
      },
    },
    {
      title: 'remembers the last settle after a rejected cancel',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        await bench.adapter.ack(lease, 'result');
        await rejects(bench.adapter.cancel(id), 'already_finished');
        await rejects(bench.adapter.redrive(id), 'not_dead');
        await bench.adapter.ack(lease, 'result');
      },
    },
    {
      title: 'does not mistake a settle for the last one of an earlier delivery',
      async run(bench) {
        await bench.add();
        const first = await bench.take();
        await bench.adapter.release(first);
        const second = await bench.take();
        await bench.adapter.release(second);
        await rejects(bench.adapter.release(first), 'lease_lost');
        await bench.adapter.release(second);
      },
    },
  ],
};
