import assert from '../assert.js';
import { LIMITS, type Lease } from '../../contract/index.js';
import type { KitChapter } from '../kit-case.js';

/** A storage may write the progress of a job only once per second. */
const NEXT_WRITE_MS = 1100;
const LEASE_MS = 600_000;
const NO = { code: 'failed', message: 'no' } as const;

export const extend: KitChapter = {
  title: 'extend, progress and log',
  cases: [
    {
      title: 'returns held, lost or cancel_requested for every lease, in order',
      async run(bench) {
        await bench.addAll(4);
        const [held, cancelled, acked, requeued] = await bench.claim({ limit: 4 });
        await bench.adapter.cancel(cancelled!.id);
        await bench.adapter.ack(acked!);
        await bench.adapter.requeue(requeued!, 'hung');
        const leases: Lease[] = [requeued!, held!, { id: 'missing', epoch: 1 }, cancelled!, acked!, held!];
        const outcomes = await bench.adapter.extend(
          leases.map((lease) => ({ lease })),
          LEASE_MS,
        );
        assert.deepEqual(outcomes, ['lost', 'held', 'lost', 'cancel_requested', 'lost', 'held']);
        assert.deepEqual(await bench.adapter.extend([], LEASE_MS), []);
      },
    },
    {
      title: 'changes only the progress and the log of a job',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        for (let i = 0; i < 5; i++) assert.deepEqual(await bench.adapter.extend([{ lease }], 1000 + i), ['held']);
        assert.deepEqual(await bench.get(id), lease);
        await bench.adapter.extend([{ lease, progress: { percent: 12.5, note: 'half of a quarter' }, log: ['begun'] }], LEASE_MS);
        assert.deepEqual(await bench.get(id), { ...lease, progress: { percent: 12.5, note: 'half of a quarter' }, log: ['begun'] });
        await bench.adapter.ack(lease);
      },
    },
    {
      title: 'replaces the progress and appends to the log',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        const reports = [
          { progress: { percent: 0, note: null }, log: ['one'] },
          { log: ['two', 'three'] },
          { progress: { percent: 100, note: 'done \u{1f389}' } },
          {},
          { log: [] },
        ];
        for (const report of reports) {
          await bench.adapter.extend([{ lease, ...report }], LEASE_MS);
          await bench.advance(NEXT_WRITE_MS);
        }
        const job = await bench.get(id);
        assert.deepEqual(job.progress, { percent: 100, note: 'done \u{1f389}' });
        assert.deepEqual(job.log, ['one', 'two', 'three']);
      },
    },
    {
      title: 'keeps the last lines of the log, and truncates long lines',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        const lines = Array.from({ length: 2 * LIMITS.logLines }, (_, i) => `${i} ${'x'.repeat(LIMITS.logLine)}`);
        await bench.adapter.extend([{ lease, log: lines.slice(0, 5) }], LEASE_MS);
        await bench.adapter.extend([{ lease, log: lines.slice(5) }], LEASE_MS);
        await bench.advance(NEXT_WRITE_MS);
        await bench.adapter.extend([{ lease }], LEASE_MS);
        const expected = lines.slice(-LIMITS.logLines).map((line) => line.slice(0, LIMITS.logLine));
        assert.deepEqual((await bench.get(id)).log, expected);
      },
    },
    {
      title: 'keeps the last of a flood of progress updates',
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        const calls = Array.from({ length: 500 }, (_, i) => {
          return bench.adapter.extend([{ lease, progress: { percent: i / 5, note: String(i) }, log: [String(i)] }], LEASE_MS);
        });
        assert.ok((await Promise.all(calls)).flat().every((outcome) => outcome === 'held'));
        await bench.advance(NEXT_WRITE_MS);
        await bench.adapter.extend([{ lease }], LEASE_MS);
        const job = await bench.get(id);
        assert.equal(job.progress?.note, '499');
        assert.deepEqual(
          job.log,
          Array.from({ length: LIMITS.logLines }, (_, i) => String(500 - LIMITS.logLines + i)),
        );
      },
    },
    {
      title: 'clears the progress but not the log for a new delivery, and keeps both when the job finishes',
      async run(bench) {
        const id = await bench.add();
        const first = await bench.take();
        await bench.adapter.extend([{ lease: first, progress: { percent: 90, note: null }, log: ['first'] }], LEASE_MS);
        await bench.adapter.nack(first, NO, { retryInMs: 0 });
        assert.equal((await bench.get(id)).progress?.percent, 90, 'the job shows the progress of the failed delivery');
        const second = await bench.take();
        assert.deepEqual([second.progress, second.log], [null, ['first']]);
        await bench.advance(NEXT_WRITE_MS);
        await bench.adapter.extend([{ lease: second, progress: { percent: 100, note: null }, log: ['second'] }], LEASE_MS);
        await bench.adapter.ack(second);
        const done = await bench.get(id);
        assert.deepEqual([done.progress?.percent, done.log], [100, ['first', 'second']]);
      },
    },
  ],
};
