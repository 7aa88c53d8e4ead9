import assert from '../assert.js';
import type { KitChapter } from '../kit-case.js';

const LONG_MS = 600_000;

export const rate: KitChapter = {
  title: 'claim with a rate',
  cases: [
    {
      title: 'delivers no more jobs than the rate allows, and counts a released job again',
      async run(bench) {
        await bench.addAll(5);
        const rate = { jobs: 3, perMs: LONG_MS };
        const [first, second, ...others] = await bench.claim({ limit: 2, rate });
        assert.ok(first !== undefined && second !== undefined && others.length === 0);
        await bench.adapter.release(first);
        assert.equal((await bench.claim({ limit: 5, rate })).length, 1);
        assert.deepEqual(await bench.claim({ limit: 5, rate }), []);
      },
    },
    {
      title: 'does not limit other queues, or claims without a rate',
      async run(bench) {
        await bench.addAll(3);
        const other = await bench.add({ queue: 'other' });
        const rate = { jobs: 1, perMs: LONG_MS };
        await bench.claim({ rate });
        assert.equal((await bench.claim({ queue: 'other', rate }))[0]?.id, other);
        assert.equal((await bench.claim({ limit: 5 })).length, 2);
      },
    },
    {
      title: 'serves a waiting claim as soon as the rate allows it, and not before',
      async run(bench) {
        await bench.addAll(6);
        const rate = { jobs: 2, perMs: 200 };
        const began: number[] = [];
        for (let round = 0; round < 3; round++) {
          const jobs = await bench.during(bench.claim({ limit: 5, rate, waitMs: LONG_MS }), 400, 'a claim that the rate allows again');
          began.push(...jobs.map(({ startedAt }) => startedAt!));
        }
        assert.ok(began.length > 2);
        for (let i = 2; i < began.length; i++)
          assert.ok(began[i]! - began[i - 2]! >= rate.perMs, `three jobs started at ${began.join(', ')}`);
      },
    },
    {
      title: "applies each claim's own rate, and a limited claim does not block those behind it",
      async run(bench) {
        await bench.addAll(4);
        const narrow = { jobs: 1, perMs: LONG_MS };
        const wide = { jobs: 3, perMs: 1 };
        await bench.claim({ rate: narrow });
        const held = new AbortController();
        const waiting = bench.claim({ rate: narrow, waitMs: LONG_MS, signal: held.signal });
        await bench.advance(5);
        assert.equal((await bench.claim({ limit: 3, rate: wide })).length, 3);
        await bench.advance(5);
        assert.deepEqual(await bench.claim({ rate: narrow }), []);
        const behind = bench.claim({ waitMs: LONG_MS });
        const id = await bench.add();
        assert.equal((await bench.during(behind, 100, 'a claim without a rate'))[0]?.id, id);
        held.abort();
        assert.deepEqual(await waiting, []);
      },
    },
    {
      title: 'applies to all processes together',
      only: ['shared'],
      async run(bench) {
        const other = await bench.second();
        await bench.addAll(6);
        const rate = { jobs: 3, perMs: LONG_MS };
        const claims = [bench.adapter, other, bench.adapter, other].map((adapter) => bench.claim({ limit: 2, rate }, adapter));
        assert.equal((await Promise.all(claims)).flat().length, 3);
      },
    },
  ],
};
