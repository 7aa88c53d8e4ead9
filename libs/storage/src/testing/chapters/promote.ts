import assert from '../assert.js';
import { rejects } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';

const NO = { code: 'failed', message: 'no' } as const;
const HOUR_MS = 3_600_000;

const cases: readonly KitCase[] = [
  {
    title: 'moves a delayed job to the end of the ready queue, and changes nothing else',
    async run(bench) {
      const later = await bench.add({ delayMs: HOUR_MS });
      const ready = await bench.add();
      const before = await bench.get(later);
      const job = await bench.adapter.promote(later);
      assert.deepEqual(job, { ...before, state: 'ready' });
      assert.deepEqual(await bench.get(later), job);
      assert.deepEqual(
        (await bench.claim({ limit: 5 })).map(({ id }) => id),
        [ready, later],
      );
    },
  },
  {
    title: 'skips the backoff of a failed job, and keeps its count of attempts',
    async run(bench) {
      const id = await bench.add({ maxAttempts: 2 });
      await bench.adapter.nack(await bench.take(), NO, { retryInMs: HOUR_MS });
      assert.equal((await bench.adapter.promote(id)).attempts, 1);
      await bench.adapter.nack(await bench.take(), NO, { retryInMs: 0 });
      assert.equal((await bench.get(id)).state, 'dead');
    },
  },
  {
    title: 'wakes a waiting claim',
    async run(bench) {
      const id = await bench.add({ delayMs: HOUR_MS });
      const claim = bench.claim({ waitMs: 20_000 });
      await bench.adapter.promote(id);
      const [job] = await bench.during(claim, 10_000, 'a waiting claim gets the promoted job');
      assert.equal(job?.id, id);
    },
  },
  {
    title: 'returns a ready or active job unchanged, and rejects a finished or unknown job',
    async run(bench) {
      const id = await bench.add();
      assert.deepEqual(await bench.adapter.promote(id), await bench.get(id));
      const lease = await bench.take();
      assert.deepEqual(await bench.adapter.promote(id), lease);
      await bench.adapter.ack(lease);
      await rejects(bench.adapter.promote(id), 'already_finished');
      await rejects(bench.adapter.promote('missing'), 'not_found');
    },
  },
  {
    title: 'survives a restart',
    only: ['persistent'],
    async run(bench) {
      const id = await bench.add({ delayMs: HOUR_MS });
      await bench.adapter.promote(id);
      await bench.crash();
      assert.equal((await bench.take()).id, id);
    },
  },
];

export const promote: KitChapter = {
  title: 'promote',
  cases: cases.map((kitCase) => ({ ...kitCase, only: ['promotes', ...(kitCase.only ?? [])] })),
};
