import assert from '../assert.js';
import { rejects } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import { finish } from './prune.js';

const ENDS = ['done', 'dead', 'cancelled'] as const;

export const forget: KitChapter = {
  title: 'forget (R16)',
  cases: [
    {
      title: 'deletes one finished job, returns it, and leaves the others',
      async run(bench) {
        for (const how of ENDS) {
          const [before, id, after] = [await finish(bench, how), await finish(bench, how), await finish(bench, how)];
          const job = await bench.get(id);
          assert.deepEqual(await bench.adapter.forget(id), job);
          assert.equal(await bench.adapter.get(id), null);
          await rejects(bench.adapter.forget(id), 'not_found');
          assert.equal((await bench.adapter.counts())[how], 2);
          const left = await bench.all({ state: how });
          assert.deepEqual(new Set(left.map((each) => each.id)), new Set([before, after]));
        }
      },
    },
    {
      title: 'rejects an unfinished or unknown job',
      async run(bench) {
        await bench.addAll(2, () => ({ priority: 9 }));
        const [active, stopping] = await bench.claim({ limit: 2 });
        await bench.adapter.cancel(stopping!.id);
        const [ready, delayed] = await bench.addAll(2, (i) => (i === 1 ? { delayMs: 100_000 } : {}));
        for (const id of [active!.id, stopping!.id, ready!, delayed!]) {
          const before = await bench.get(id);
          await rejects(bench.adapter.forget(id), 'not_finished', `forget of a job that is ${before.state}`);
          assert.deepEqual(await bench.get(id), before);
        }
        await rejects(bench.adapter.forget('missing'), 'not_found');
      },
    },
    {
      title: 'frees the id and the dedupe key, and rejects late workers on the job that reuses them (R3)',
      async run(bench) {
        const request = bench.newJob({ id: 'again', dedupeKey: 'key', fingerprint: 'first' });
        await bench.adapter.enqueue([request]);
        const late = await bench.take();
        await bench.adapter.nack(late, { code: 'failed', message: 'no' }, { dead: true });
        await bench.adapter.forget('again');
        const [outcome] = await bench.adapter.enqueue([{ ...request, fingerprint: 'second' }]);
        assert.equal(outcome!.created, true);
        const lease = await bench.take();
        assert.ok(lease.epoch > late.epoch);
        await rejects(bench.adapter.ack(late), 'lease_lost');
        await bench.adapter.ack(lease);
      },
    },
    {
      title: 'does not change which jobs prune deletes next, however many are gone',
      async run(bench) {
        const ids = await bench.addAll(200);
        for (const job of await bench.claim({ limit: 200 })) await bench.adapter.ack(job);
        for (const [i, id] of ids.entries()) if (i % 4 !== 0) await bench.adapter.forget(id);
        const left = ids.filter((_, i) => i % 4 === 0);
        assert.equal(await bench.adapter.prune({ keepFinishedMs: 0, keepFinished: 20, keepDeadMs: 0 }), 30);
        assert.deepEqual(
          (await bench.all()).map(({ id }) => id),
          left.slice(30),
        );
      },
    },
    {
      title: 'does not restore a deleted job after a crash',
      only: ['persistent'],
      async run(bench) {
        const [dead, kept] = [await finish(bench, 'dead'), await finish(bench, 'dead')];
        await bench.adapter.forget(dead);
        await bench.crash();
        assert.deepEqual(
          (await bench.all()).map(({ id }) => id),
          [kept],
        );
      },
    },
  ],
};
