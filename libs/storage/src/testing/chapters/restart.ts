import assert from '../assert.js';
import { assertRising, rejects, turns } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import { SeededRandom } from '../seeded-random.js';
import type { Workbench } from '../workbench.js';

const NO = { code: 'failed', message: 'no' } as const;
const AT_ONCE = { baseMs: 0, capMs: 0 };
const ROUNDS = 12;
const CLIENTS = 16;

/** What the storage has promised its clients. An entry is written only after the call has resolved. */
interface Ledger {
  readonly enqueued: Set<string>;
  readonly acked: Map<string, string>;
}

/** Enqueues, claims and acks until the storage crashes. Calls that fail because of the crash are ignored. */
async function client(bench: Workbench, ledger: Ledger, name: string): Promise<void> {
  const { adapter } = bench;
  for (let i = 0; ; i++) {
    await turns(1); // A storage that resolves its calls within the same turn would otherwise never yield to the crash.
    const jobs = [1, 2, 3].map((n) =>
      bench.newJob({ id: `${name}-${i}-${n}`, dedupeKey: `${name}-${i}` + n, backoff: AT_ONCE, maxRequeues: 1000 }),
    );
    await adapter.enqueue(jobs);
    for (const { id } of jobs) ledger.enqueued.add(id!);
    for (const job of await bench.claim({ limit: 2 }, adapter)) {
      const result = `${job.id} by ${name} in ${i}`;
      await adapter.ack(job, result);
      ledger.acked.set(job.id, result);
    }
  }
}

export const restart: KitChapter = {
  title: 'deliveries that are interrupted by a crash',
  cases: [
    {
      title: 'requeues the active jobs of the crashed process immediately, with the reason lease_expired',
      only: ['persistent', 'unshared'],
      async run(bench) {
        const ids = await bench.addAll(3);
        const jobs = await bench.claim({ limit: 3 });
        await bench.all();
        await bench.crash();
        for (const [i, id] of ids.entries()) {
          const job = await bench.get(id);
          assert.deepEqual([job.state, job.starts, job.requeues, job.attempts, job.error?.code], ['ready', 1, 1, 0, 'lease_expired']);
          assert.ok(job.epoch > jobs[i]!.epoch);
          await rejects(bench.adapter.ack(jobs[i]!), 'lease_lost', 'a worker of the crashed process is rejected');
          assert.deepEqual(await bench.adapter.extend([{ lease: jobs[i]! }], 1000), ['lost']);
        }
        assert.equal((await bench.claim({ limit: 10 })).length, 3);
      },
    },
    {
      title: 'also requeues the jobs that were active at a clean close',
      only: ['persistent', 'unshared'],
      async run(bench) {
        const id = await bench.add();
        const lease = await bench.take();
        await bench.reopen();
        const job = await bench.get(id);
        assert.deepEqual([job.state, job.requeues, job.error?.code], ['ready', 1, 'lease_expired']);
        await rejects(bench.adapter.ack(lease), 'lease_lost');
      },
    },
    {
      title: 'puts jobs that a crash requeued after those that were ready',
      only: ['persistent', 'unshared'],
      async run(bench) {
        const [first, second] = await bench.addAll(2);
        await bench.take();
        await bench.all();
        await bench.crash();
        assert.deepEqual(
          (await bench.claim({ limit: 10 })).map(({ id }) => id),
          [second, first],
        );
      },
    },
    {
      title: 'delays a job that was active during three crashes, and makes it dead after too many (R6)',
      only: ['persistent', 'unshared'],
      async run(bench) {
        const patient = await bench.add({ backoff: { baseMs: 1000, capMs: 10_000 } });
        const poison = await bench.add({ maxRequeues: 2 });
        for (let crashes = 1; crashes <= 3; crashes++) {
          assert.equal((await bench.claim({ limit: 2 })).length, 2);
          await bench.all();
          await bench.crash();
        }
        const waiting = await bench.get(patient);
        assert.deepEqual([waiting.state, waiting.requeues], ['delayed', 3]);
        const wait = waiting.runAt - waiting.error!.at;
        assert.ok(wait >= 4000 && wait <= 6000, `it waits 4000..6000 ms, not ${wait}`);
        const dead = await bench.get(poison);
        assert.deepEqual([dead.state, dead.requeues, dead.error?.code], ['dead', 3, 'lease_expired']);
        await bench.advance(3999);
        assert.deepEqual(await bench.claim({ limit: 2 }), []);
        await bench.advance(2001);
        assert.equal((await bench.take()).id, patient);
      },
    },
    {
      title: 'cancels an active job whose cancellation was requested, without counting a requeue',
      only: ['persistent', 'unshared'],
      async run(bench) {
        const id = await bench.add({ maxRequeues: 0 });
        const lease = await bench.take();
        await bench.adapter.cancel(id);
        await bench.crash();
        const job = await bench.get(id);
        assert.deepEqual([job.state, job.starts, job.requeues], ['cancelled', 1, 0]);
        await rejects(bench.adapter.nack(lease, NO, { retryInMs: 0 }), 'lease_lost');
      },
    },
    {
      title: 'never reuses an epoch across many crashes, even that of a claim that a crash undid (R3)',
      only: ['persistent', 'unshared'],
      async run(bench) {
        const id = await bench.add({ maxRequeues: 1000, backoff: AT_ONCE });
        const epochs: number[] = [];
        for (let crashes = 0; crashes < ROUNDS; crashes++) {
          const lease = await bench.take();
          assert.equal(lease.id, id);
          epochs.push(lease.epoch);
          if (crashes % 3 === 1) await bench.adapter.release(lease);
          if (crashes % 3 === 2) await bench.adapter.requeue(lease, 'hung');
          await bench.crash();
          await rejects(bench.adapter.nack(lease, NO, { dead: true }), 'lease_lost');
        }
        assertRising(epochs, 'epochs');
      },
    },
    {
      title: 'keeps all or none of a batch after a crash during its enqueue (R12)',
      only: ['persistent'],
      async run(bench) {
        const random = new SeededRandom(7);
        for (let round = 0; round < ROUNDS; round++) {
          const size = random.between(2, 300);
          const jobs = Array.from({ length: size }, (_, i) =>
            bench.newJob({ id: `r${round}-${i}`, payload: 'p'.repeat(200), queue: `r${round}` }),
          );
          let answered = false;
          void bench.adapter.enqueue(jobs).then(
            () => (answered = true),
            () => undefined,
          );
          for (let turn = random.between(0, 6); turn > 0; turn--) await new Promise((resolve) => setImmediate(resolve));
          const known = answered;
          await bench.crash();
          const { length } = await bench.all({ queue: `r${round}` });
          assert.ok(
            length === size || (length === 0 && !known),
            `${length} of ${size} jobs are there; the enqueue was ${known ? '' : 'not '}answered`,
          );
        }
      },
    },
    {
      title: 'keeps every acknowledged write, and all invariants, when it crashes under load',
      only: ['persistent'],
      async run(bench) {
        const random = new SeededRandom(11);
        let ledger: Ledger = { enqueued: new Set(), acked: new Map() };
        for (let round = 0; round < ROUNDS; round++) {
          for (let i = 0; i < CLIENTS; i++) client(bench, ledger, `r${round}c${i}`).catch(() => undefined);
          for (let turn = random.between(1, 40); turn > 0 || ledger.acked.size === 0; turn--) {
            await new Promise((resolve) => setImmediate(resolve));
          }
          // Results from the crashed adapter are not promises, so its clients keep writing to the old ledger.
          ledger = { enqueued: new Set(ledger.enqueued), acked: new Map(ledger.acked) };
          await bench.crash();
          const jobs = new Map((await bench.all()).map((job) => [job.id, job]));
          for (const id of ledger.enqueued) assert.ok(jobs.has(id), `round ${round}: the enqueue of ${id} was acknowledged`);
          for (const [id, result] of ledger.acked) {
            const job = jobs.get(id);
            assert.deepEqual([job?.state, job?.result], ['done', result], `round ${round}: the ack of ${id} was acknowledged`);
          }
          await bench.checkInvariants();
        }
      },
    },
  ],
};
