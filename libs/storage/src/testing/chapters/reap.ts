import { LIMITS, type JobRecord } from '../../contract/index.js';
import { DEATH_NOTICES } from '../../contract/shared-records.js';
import assert from '../assert.js';
import { rejects } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const SHORT_MS = 200;
const LONG_MS = 600_000;

/** Claims five jobs, lets `loseLeases` take them from their worker, and asserts that those that die leave a notice each. */
async function assertDeathNotices(bench: Workbench, loseLeases: () => Promise<unknown>): Promise<void> {
  const poison = { maxRequeues: 0, payload: '"é"' };
  await bench.add({ ...poison, id: 'kept' });
  await bench.add({ ...poison, id: 'large', payload: 'x'.repeat(LIMITS.recordBytes) });
  await bench.add({ ...poison, id: 'removed', removeOnDead: true });
  await bench.add({ ...poison, id: 'cancelled' });
  await bench.add({ id: 'requeued' });
  await bench.claim({ limit: 5, leaseMs: bench.ms(SHORT_MS) });
  await bench.adapter.cancel('cancelled');
  await loseLeases();
  await bench.advance(2 * bench.ms(SHORT_MS));
  await bench.adapter.reap(100);
  const notices = await bench.adapter.listRecords(DEATH_NOTICES.kind, { prefix: DEATH_NOTICES.newPrefix });
  assert.deepEqual(
    notices.map(({ text }) => JSON.parse(text) as JobRecord).map(({ id, state, payload, error }) => [id, state, payload, error?.code]),
    [
      ['kept', 'dead', '"é"', 'lease_expired'],
      ['large', 'dead', 'null', 'lease_expired'],
      ['removed', 'dead', '"é"', 'lease_expired'],
    ],
  );
}

export const reap: KitChapter = {
  title: 'expiring leases (R8)',
  cases: [
    {
      title: 'never reaps a lease of its own process, however old it is',
      only: ['unshared'],
      async run(bench) {
        await bench.add();
        const lease = await bench.take();
        await bench.adapter.extend([{ lease }], 1);
        await bench.advance(86_400_000);
        assert.equal(await bench.adapter.reap(100), 0);
        assert.deepEqual(await bench.claim({ limit: 10 }), []);
        assert.deepEqual(await bench.get(lease.id), lease);
        await bench.adapter.ack(lease);
      },
    },
    {
      title: 'does not requeue a job whose lease has not expired',
      async run(bench) {
        await bench.addAll(3);
        const jobs = await bench.claim({ limit: 3, leaseMs: LONG_MS });
        await bench.advance(bench.ms(SHORT_MS));
        assert.equal(await bench.adapter.reap(100), 0);
        for (const job of jobs) assert.deepEqual(await bench.get(job.id), job);
      },
    },
    {
      title: 'requeues a job whose lease has expired, with the reason lease_expired',
      only: ['shared'],
      async run(bench) {
        const id = await bench.add();
        const [lease] = await bench.claim({ leaseMs: bench.ms(SHORT_MS) });
        await bench.advance(2 * bench.ms(SHORT_MS));
        assert.equal(await bench.adapter.reap(100), 1);
        assert.equal(await bench.adapter.reap(100), 0);
        const job = await bench.get(id);
        assert.deepEqual([job.state, job.requeues, job.attempts, job.error?.code], ['ready', 1, 0, 'lease_expired']);
        assert.ok(job.epoch > lease!.epoch);
        await rejects(bench.adapter.ack(lease!), 'lease_lost');
        assert.equal((await bench.take()).id, id);
      },
    },
    {
      title: 'also requeues an expired lease when it is asked to spare those of an outage',
      only: ['shared'],
      async run(bench) {
        const id = await bench.add();
        await bench.claim({ leaseMs: bench.ms(SHORT_MS) });
        // An adapter can mistake a slow call for an outage, and then waits for a while.
        for (let tries = 0; tries < 1000 && (await bench.get(id)).state === 'active'; tries++) {
          await bench.advance(bench.ms(SHORT_MS));
          await bench.adapter.reap(100, { afterOpenMs: 0 });
        }
        assert.equal((await bench.get(id)).error?.code, 'lease_expired');
      },
    },
    {
      title: 'does not requeue a job whose lease was extended in time',
      only: ['shared'],
      async run(bench) {
        await bench.addAll(2);
        const [extended, forgotten] = await bench.claim({ limit: 2, leaseMs: bench.ms(SHORT_MS) });
        assert.deepEqual(await bench.adapter.extend([{ lease: extended! }], LONG_MS), ['held']);
        await bench.advance(2 * bench.ms(SHORT_MS));
        assert.equal(await bench.adapter.reap(100), 1);
        assert.equal((await bench.get(extended!.id)).state, 'active');
        assert.equal((await bench.get(forgotten!.id)).state, 'ready');
      },
    },
    {
      title: 'reaps at most the requested number of jobs, and each job once if there are several reapers',
      only: ['shared'],
      async run(bench) {
        await bench.addAll(25);
        await bench.claim({ limit: 25, leaseMs: bench.ms(SHORT_MS) });
        await bench.advance(2 * bench.ms(SHORT_MS));
        assert.equal(await bench.adapter.reap(10), 10);
        const others = await Promise.all([1, 2, 3, 4].map(() => bench.adapter.reap(10)));
        assert.equal(
          others.reduce((sum, count) => sum + count, 0),
          15,
        );
        const jobs = await bench.claim({ limit: 100 });
        assert.equal(jobs.length, 25);
        assert.ok(jobs.every(({ requeues, starts }) => requeues === 1 && starts === 2));
      },
    },
    {
      title: 'makes a job dead or cancelled if a requeue would',
      only: ['shared'],
      async run(bench) {
        const poison = await bench.add({ maxRequeues: 0 });
        const unwanted = await bench.add();
        await bench.claim({ limit: 2, leaseMs: bench.ms(SHORT_MS) });
        await bench.adapter.cancel(unwanted);
        await bench.advance(2 * bench.ms(SHORT_MS));
        assert.equal(await bench.adapter.reap(100), 2);
        assert.deepEqual([(await bench.get(poison)).state, (await bench.get(unwanted)).state], ['dead', 'cancelled']);
      },
    },
    {
      title: 'leaves a notice for each job that dies, even if the job is removed (R34)',
      only: ['deathNotices', 'retention', 'shared'],
      run: (bench) => assertDeathNotices(bench, () => Promise.resolve()),
    },
    {
      title: 'leaves a notice for each job that dies with its process (R34)',
      only: ['deathNotices', 'retention', 'persistent'],
      run: (bench) => assertDeathNotices(bench, () => bench.crash()),
    },
  ],
};
