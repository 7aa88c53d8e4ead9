import { LIMITS, type JobGroup, type JobRecord, type NewJob } from '../../contract/index.js';
import assert from '../assert.js';
import { pending, rejectsField, within } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;

/** Enqueues jobs with the given ids into one group, as one batch. */
function addGroup(bench: Workbench, limit: number, ids: readonly string[], fields: Partial<NewJob> = {}): Promise<string[]> {
  return bench.addAll(ids.length, (i) => ({ id: ids[i], group: { key: 'acme', limit }, ...fields }));
}

/** The ways in which an active job can finish. Each of them must free the job's slot. */
const FINISHES: Readonly<Record<string, (bench: Workbench, job: JobRecord) => Promise<unknown>>> = {
  'is done': (bench, job) => bench.adapter.ack(job),
  'is dead': (bench, job) => bench.fail(job),
  'has used its last requeue': (bench, job) => bench.adapter.requeue(job, 'hung'),
  'is cancelled while it runs': (bench, job) => bench.adapter.cancel(job.id).then(() => bench.adapter.release(job)),
  'is cancelled while it is ready': (bench, job) => bench.adapter.release(job).then(() => bench.adapter.cancel(job.id)),
  'is cancelled during a backoff': (bench, job) => bench.fail(job, HOUR_MS).then(() => bench.adapter.cancel(job.id)),
};

const finishes = Object.entries(FINISHES).map(([how, finish]): KitCase => ({
  title: `admits the next job when the holder of the slot ${how}`,
  only: ['groups'],
  async run(bench) {
    await addGroup(bench, 1, ['a', 'b', 'c'], { maxRequeues: 0 });
    await finish(bench, await bench.take());
    await bench.assertStates({ b: 'ready', c: 'group' });
  },
}));

export const groups: KitChapter = {
  title: 'groups (R17-R19)',
  cases: [
    {
      title: 'parks the jobs beyond the limit, and reports them as delayed and as waiting for a slot',
      only: ['groups'],
      async run(bench) {
        await addGroup(bench, 2, ['a', 'b', 'c', 'd']);
        const { group, state, waitsFor, runAt, createdAt } = await bench.get('c');
        assert.deepEqual([group, state, waitsFor, runAt], [{ key: 'acme', limit: 2 }, 'delayed', 'group', createdAt]);
        assert.deepEqual(await bench.all({ state: 'delayed' }), [await bench.get('c'), await bench.get('d')]);
        const claimed = await bench.claim({ limit: 10 });
        assert.deepEqual(claimed, [await bench.get('a'), await bench.get('b')]);
        assert.deepEqual(await bench.adapter.queues(), [{ queue: 'default', paused: false, ready: 0, active: 2, waitingForSlot: 2 }]);
        for (const job of claimed) await bench.adapter.ack(job);
        assert.equal((await bench.get('c')).runAt, createdAt, 'an admitted job keeps the time at which it became due');
        assert.deepEqual(await bench.adapter.queues(), [{ queue: 'default', paused: false, ready: 2, active: 0 }]);
      },
    },
    ...finishes,
    {
      title: 'identifies a group by its queue and its exact key',
      only: ['groups'],
      async run(bench) {
        const keys = ['a', 'A', 'a ', 'a\0', 'a:b', '{a}', '\\', 'é🙂', 'x'.repeat(LIMITS.key)];
        const requests = ['default', 'other'].flatMap((queue) => keys.map((key) => ({ queue, group: { key, limit: 1 } })));
        await bench.addAll(2 * requests.length, (i) => requests[i % requests.length]!);
        for (const queue of ['default', 'other']) {
          const claimed = await bench.claim({ queue, limit: 100 });
          assert.deepEqual(claimed.map(({ group }) => group!.key).sort(), keys.toSorted());
        }
      },
    },
    {
      title: 'admits jobs by priority and then by arrival, also within one batch',
      only: ['groups'],
      async run(bench) {
        const priorities = { z: 5, y: 9, x: 0, w: 5, v: 9 };
        const jobs = Object.entries(priorities).map(([id, priority]) => bench.newJob({ id, priority, group: { key: 'acme', limit: 1 } }));
        await bench.adapter.enqueue(jobs);
        for (const id of ['y', 'v', 'z', 'w', 'x']) {
          const claimed = await bench.claim({ limit: 10 });
          assert.deepEqual(claimed, [await bench.get(id)]);
          await bench.adapter.ack(claimed[0]!);
        }
      },
    },
    {
      title: "applies each job's own limit, and lets no job overtake the head of the wait queue",
      only: ['groups'],
      async run(bench) {
        await addGroup(bench, 2, ['a', 'b']);
        await addGroup(bench, 1, ['strict']);
        await addGroup(bench, 3, ['c', 'd', 'e']);
        await bench.assertStates({ a: 'ready', b: 'ready', strict: 'group', c: 'group' });
        await bench.adapter.cancel('strict');
        await bench.assertStates({ c: 'ready', d: 'group' });
        await addGroup(bench, 4, ['urgent'], { priority: 9 });
        await bench.assertStates({ urgent: 'ready', d: 'group' });
      },
    },
    {
      title: 'does not let a large group starve a small one',
      only: ['groups'],
      async run(bench) {
        await bench.addAll(500, () => ({ group: { key: 'large', limit: 2 } }));
        const small = await bench.add({ group: { key: 'small', limit: 2 } });
        for (let i = 0; i < 2; i++) await bench.adapter.ack(await bench.take());
        assert.equal((await bench.take()).id, small);
      },
    },
    {
      title: 'keeps the order of a group with limit 1 through retries and snoozes',
      only: ['groups', 'promotes'],
      async run(bench) {
        await addGroup(bench, 1, ['a', 'b']);
        await bench.fail(await bench.take(), HOUR_MS);
        await bench.assertStates({ a: 'delayed', b: 'group' });
        assert.deepEqual(await bench.adapter.queues(), [{ queue: 'default', paused: false, ready: 0, active: 0, waitingForSlot: 1 }]);
        await bench.adapter.promote('a');
        await bench.adapter.release(await bench.take(), { inMs: 5 });
        await bench.advance(20);
        assert.deepEqual(await bench.claimIds(), ['a']);
        await bench.assertStates({ b: 'group' });
      },
    },
    {
      title: 'frees the slot during a backoff if the limit is above 1, but not for an immediate retry',
      only: ['groups'],
      async run(bench) {
        await addGroup(bench, 2, ['a', 'b', 'c', 'd']);
        const [a, b] = await bench.claim({ limit: 2 });
        await bench.fail(a!, 0);
        await bench.assertStates({ a: 'ready', c: 'group' });
        await bench.fail(b!, 5);
        await bench.advance(20);
        const claimed = await bench.claim({ limit: 10 });
        await bench.assertStates({ a: 'active', b: 'group', c: 'active', d: 'group' });
        await bench.adapter.ack(claimed[0]!);
        await bench.assertStates({ b: 'group', d: 'ready' }, 'a job that becomes due joins the end of the wait queue');
      },
    },
    {
      title: 'gives a delayed job no slot until it is due, and then delivers it to the same claim',
      only: ['groups'],
      async run(bench) {
        await addGroup(bench, 1, ['later'], { delayMs: HOUR_MS });
        await addGroup(bench, 1, ['a', 'b', 'c'], { delayMs: 5 });
        await bench.advance(20);
        assert.deepEqual(await bench.claimIds(), ['a'], 'jobs that are due at the same time keep their order');
        await bench.assertStates({ later: 'delayed', b: 'group', c: 'group' });
      },
    },
    {
      title: 'makes promoted and redriven jobs wait for a slot like any other',
      only: ['groups', 'promotes'],
      async run(bench) {
        await addGroup(bench, 1, ['dead', 'a', 'b', 'c']);
        await addGroup(bench, 1, ['later'], { delayMs: HOUR_MS });
        await bench.fail(await bench.take());
        const changed = [await bench.adapter.promote('later'), await bench.adapter.redrive('dead'), await bench.adapter.promote('b')];
        for (const job of changed) assert.deepEqual([job.state, job.waitsFor], ['delayed', 'group'], job.id);
        for (const id of ['a', 'b', 'c', 'later', 'dead']) {
          const job = await bench.take();
          assert.equal(job.id, id);
          await (id === 'dead' ? bench.fail(job) : bench.adapter.ack(job));
        }
        assert.equal((await bench.adapter.redrive('dead')).state, 'ready', 'a redriven job takes a free slot in the same call');
      },
    },
    {
      title: 'wakes a waiting claim when it admits a job, also in another process',
      only: ['groups'],
      async run(bench) {
        await addGroup(bench, 1, ['a', 'b']);
        const holder = await bench.take();
        const waiting = bench.claim({ waitMs: HOUR_MS }, bench.capabilities.shared ? await bench.second() : bench.adapter);
        await pending(waiting, 'the group is full');
        await bench.adapter.ack(holder);
        assert.equal((await within(waiting, 'the claim that waits for the slot'))[0]?.id, 'b');
      },
    },
    {
      title: 'frees the slot of a job that is dead after its lease expired',
      only: ['groups', 'shared'],
      async run(bench) {
        await addGroup(bench, 1, ['a', 'b'], { maxRequeues: 0 });
        await bench.claim({ leaseMs: 1 });
        await bench.advance(20);
        assert.equal(await bench.adapter.reap(10), 1);
        await bench.assertStates({ a: 'dead', b: 'ready' });
      },
    },
    {
      title: 'keeps slots and the order of the wait queue across a crash',
      only: ['groups', 'persistent', 'promotes'],
      async run(bench) {
        await addGroup(bench, 1, ['late'], { delayMs: HOUR_MS });
        await addGroup(bench, 1, ['done', 'z', 'y', 'x']);
        await bench.adapter.promote('late');
        await bench.adapter.ack(await bench.take());
        await bench.fail(await bench.take(), HOUR_MS);
        await bench.crash();
        await bench.assertStates({ z: 'delayed', y: 'group', x: 'group', late: 'group' });
        await bench.adapter.promote('z');
        for (const id of ['z', 'y', 'x', 'late']) {
          await bench.reopen();
          const claimed = await bench.claim({ limit: 10 });
          assert.deepEqual(claimed, [await bench.get(id)]);
          await bench.adapter.ack(claimed[0]!);
        }
      },
    },
    {
      title: 'never exceeds the limit while many workers claim, settle and enqueue',
      only: ['groups'],
      async run(bench) {
        const adapters = [bench.adapter, bench.capabilities.shared ? await bench.second() : bench.adapter];
        const total = 120;
        const running = new Map<string, number>();
        const finished = new AbortController();
        let done = 0;
        const work = async (worker: number): Promise<void> => {
          const adapter = adapters[worker % 2]!;
          while (!finished.signal.aborted) {
            for (const job of await bench.claim({ waitMs: HOUR_MS, signal: finished.signal }, adapter)) {
              const { key, limit } = job.group!;
              running.set(key, (running.get(key) ?? 0) + 1);
              assert.ok(running.get(key)! <= limit, `at most ${limit} jobs of group ${key} are active`);
              await adapter.extend([{ lease: job }], HOUR_MS);
              running.set(key, running.get(key)! - 1);
              await adapter.ack(job);
              if (++done === total) finished.abort();
            }
          }
        };
        const produce = async (producer: number): Promise<void> => {
          for (let i = 0; i < total / 2; i++)
            await adapters[producer]!.enqueue([bench.newJob({ group: { key: `g${i % 3}`, limit: 1 + (i % 3) } })]);
        };
        await Promise.all([produce(0), produce(1), ...Array.from({ length: 8 }, (_, i) => work(i))]).finally(() => finished.abort());
        assert.equal((await bench.adapter.counts()).done, total);
      },
    },
    {
      title: 'rejects an invalid group by name, and so does a storage without groups',
      async run(bench) {
        const add = (group: unknown) => bench.add({ group: group as JobGroup });
        for (const group of [null, 'acme']) await rejectsField(add(group), 'group');
        for (const key of ['', 7, 'x'.repeat(LIMITS.key + 1)]) await rejectsField(add({ key, limit: 1 }), 'group.key');
        for (const limit of [undefined, 0, 1.5, LIMITS.groupLimit + 1]) await rejectsField(add({ key: 'acme', limit }), 'group.limit');
        if (!bench.capabilities.groups) await rejectsField(add({ key: 'acme', limit: 1 }), 'group');
        assert.deepEqual(await bench.all(), []);
      },
    },
  ],
};
