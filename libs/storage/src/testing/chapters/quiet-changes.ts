import assert from '../assert.js';
import { rejects, rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';

const QUIET = { quiet: true };
const HOUR_MS = 3_600_000;

export const quietChanges: KitChapter = {
  title: 'cancel, redrive and promote with quiet',
  cases: [
    {
      title: 'cancels and retries a job, and keeps its payload',
      async run(bench) {
        const payload = JSON.stringify('long '.repeat(200));
        await bench.addAll(2, () => ({ payload }));
        const [dead, active] = [await bench.take(), await bench.take()];
        await bench.adapter.nack(dead, { code: 'failed', message: 'no' }, { dead: true });
        const ready = await bench.add({ payload });
        await Promise.all([
          bench.adapter.redrive(dead.id, QUIET),
          bench.adapter.cancel(active.id, QUIET),
          bench.adapter.cancel(ready, QUIET),
        ]);
        const jobs = await Promise.all([dead.id, active.id, ready].map((id) => bench.get(id)));
        assert.deepEqual(
          jobs.map((job) => [job.state, job.cancelRequested, job.payload]),
          [
            ['ready', false, payload],
            ['active', true, payload],
            ['cancelled', false, payload],
          ],
        );
      },
    },
    {
      title: 'returns the whole job to the other calls that are made at the same time',
      async run(bench) {
        const ids = await bench.addAll(20, (i) => ({ payload: JSON.stringify(`${i} `.repeat(200)) }));
        const isWhole = (_: unknown, i: number): boolean => i % 2 === 1;
        const replies = await Promise.all(ids.map((id, i) => bench.adapter.cancel(id, { quiet: !isWhole(id, i) })));
        assert.deepEqual(replies.filter(isWhole), await Promise.all(ids.filter(isWhole).map((id) => bench.get(id))));
        assert.equal((await bench.all({ state: 'cancelled' })).length, ids.length);
      },
    },
    {
      title: 'rejects a quiet call as it rejects any other',
      async run(bench) {
        const id = await bench.add();
        await rejects(bench.adapter.cancel('missing', QUIET), 'not_found');
        await rejects(bench.adapter.redrive('missing', QUIET), 'not_found');
        await rejects(bench.adapter.redrive(id, QUIET), 'not_dead');
        await rejectsField(bench.adapter.cancel(id, { quiet: 'yes' as never }), 'quiet');
        await bench.adapter.cancel(id, QUIET);
        await rejects(bench.adapter.cancel(id, QUIET), 'already_finished');
      },
    },
    {
      title: 'applies the states of a quiet call',
      only: ['checksStates'],
      async run(bench) {
        await bench.add();
        const lease = await bench.take();
        await rejects(bench.adapter.cancel(lease.id, { states: ['ready'], quiet: true }), 'conflict');
        assert.equal((await bench.get(lease.id)).cancelRequested, false);
        await bench.adapter.nack(lease, { code: 'failed', message: 'no' }, { dead: true });
        await rejects(bench.adapter.redrive(lease.id, { states: ['cancelled'], quiet: true }), 'conflict');
      },
    },
    {
      title: 'promotes a job, and accepts one that is already ready',
      only: ['promotes'],
      async run(bench) {
        const id = await bench.add({ delayMs: HOUR_MS });
        await bench.adapter.promote(id, QUIET);
        assert.equal((await bench.get(id)).state, 'ready');
        await bench.adapter.promote(id, QUIET);
        await bench.adapter.ack(await bench.take());
        await rejects(bench.adapter.promote(id, QUIET), 'already_finished');
        await rejects(bench.adapter.promote('missing', QUIET), 'not_found');
      },
    },
    {
      title: "frees the slot of a cancelled job for the group's next job",
      only: ['groups'],
      async run(bench) {
        const [holder, next] = await bench.addAll(2, () => ({ group: { key: 'acme', limit: 1 } }));
        await bench.adapter.cancel(holder!, QUIET);
        assert.equal((await bench.take()).id, next);
      },
    },
  ],
};
