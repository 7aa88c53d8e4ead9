import { EMPTIED_PAYLOAD } from '../../contract/index.js';
import assert from '../assert.js';
import { rejects, rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import { addFamily } from './children.js';
import { importJobs, movedJob } from './moving.js';
import { finish } from './prune.js';

const NO = { code: 'failed', message: 'no' } as const;
const REMOVE = { remove: true } as const;
const NO_LIMIT = { keepFinishedMs: 0, keepFinished: 0, keepDeadMs: 0 } as const;

export const retention: KitChapter = {
  title: 'removal on completion (R16, R27)',
  cases: [
    {
      title: 'deletes a job only in the state that its option specifies',
      only: ['retention'],
      async run(bench) {
        await bench.addAll(6, (i) => ({ id: `job-${i}`, removeOnDone: i % 2 === 0, removeOnDead: i % 2 === 1 }));
        const jobs = await bench.claim({ limit: 6 });
        assert.deepEqual([jobs[0]!.removeOnDone, jobs[0]!.removeOnDead, jobs[1]!.removeOnDead], [true, undefined, true]);
        for (const { id, epoch } of jobs.slice(0, 2)) await bench.adapter.ack({ id, epoch });
        for (const { id, epoch } of jobs.slice(2, 4)) await bench.fail({ id, epoch });
        await bench.adapter.cancel('job-4');
        await rejects(bench.adapter.ack(jobs[4]!, null, REMOVE), 'lease_lost');
        await bench.fail(jobs[5]!, 0);
        const left = (await bench.all()).map(({ id, state }) => `${id} ${state}`);
        assert.deepEqual(left, ['job-1 done', 'job-2 dead', 'job-4 cancelled', 'job-5 ready']);
      },
    },
    {
      title: 'deletes a job that is dead because of its last attempt or its last requeue',
      only: ['retention'],
      async run(bench) {
        await bench.addAll(2, () => ({ removeOnDead: true, maxAttempts: 1, maxRequeues: 0 }));
        await bench.fail(await bench.take(), 0);
        await bench.adapter.requeue(await bench.take(), 'hung');
        assert.deepEqual(await bench.all(), []);
      },
    },
    {
      title: 'deletes a job that is dead because its lease expired',
      only: ['retention', 'shared'],
      async run(bench) {
        await bench.add({ removeOnDead: true, maxRequeues: 0 });
        await bench.claim({ leaseMs: 1 });
        await bench.advance(bench.ms(50));
        assert.equal(await bench.adapter.reap(10), 1);
        assert.deepEqual(await bench.all(), []);
      },
    },
    {
      title: 'deletes a job on request of the settle, which can be repeated',
      only: ['retention'],
      async run(bench) {
        await bench.addAll(3);
        const [done, dead, retried] = await bench.claim({ limit: 3 });
        for (let round = 0; round < 2; round++) {
          await bench.adapter.ack(done!, 'result', REMOVE);
          await bench.adapter.nack(dead!, NO, { dead: true }, REMOVE);
          await bench.adapter.nack(retried!, NO, { retryInMs: 0 }, REMOVE);
        }
        assert.deepEqual(
          (await bench.all()).map(({ id, attempts }) => [id, attempts]),
          [[retried!.id, 1]],
        );
      },
    },
    {
      title: 'keeps a job whose delivery has ended without a new epoch, if the late worker asks for its removal (R3)',
      only: ['retention'],
      async run(bench) {
        await bench.addAll(3, (i) => ({ id: `job-${i}` }));
        const jobs = await bench.claim({ limit: 3 });
        await bench.adapter.release(jobs[0]!);
        await bench.fail(jobs[1]!, 60_000);
        await bench.fail(jobs[2]!);
        for (const late of jobs) await rejects(bench.adapter.ack(late, null, REMOVE), 'lease_lost');
        await bench.assertStates({ 'job-0': 'ready', 'job-1': 'delayed', 'job-2': 'dead' });
      },
    },
    {
      title: 'frees the id, and rejects a late worker on the job that reuses it (R3)',
      only: ['retention'],
      async run(bench) {
        await bench.add({ id: 'again', removeOnDone: true });
        const late = await bench.take();
        await bench.adapter.ack(late, null, REMOVE);
        await bench.add({ id: 'again', removeOnDone: true });
        const lease = await bench.take();
        assert.ok(lease.epoch > late.epoch);
        await rejects(bench.adapter.ack(late, null, REMOVE), 'lease_lost');
        await bench.assertStates({ again: 'active' });
      },
    },
    {
      title: 'empties a job with a dedupe key, which still prevents a duplicate and cannot run again',
      only: ['retention'],
      async run(bench) {
        const request = (id: string) => bench.newJob({ id, dedupeKey: id, fingerprint: 'same', payload: 'secret', removeOnDone: true });
        await bench.adapter.enqueue([request('done'), request('dead')]);
        const [done, dead] = await bench.claim({ limit: 2 });
        await bench.adapter.extend([{ lease: done!, progress: { percent: 50, note: 'secret' }, log: ['secret'] }], 600_000);
        for (let round = 0; round < 2; round++) {
          await bench.adapter.ack(done!, 'secret', REMOVE);
          await bench.adapter.nack(dead!, NO, { dead: true }, REMOVE);
        }
        if (bench.capabilities.persistent) await bench.crash();
        for (const id of ['done', 'dead']) {
          const { state, payload, result, progress, log, emptied } = await bench.get(id);
          assert.deepEqual([state, payload, result, progress, log, emptied], [id, EMPTIED_PAYLOAD, null, null, [], true]);
          assert.equal((await bench.adapter.enqueue([request(id)]))[0]!.created, false);
        }
        await rejects(bench.adapter.redrive('dead'), 'conflict');
        if (bench.capabilities.edits) await rejects(bench.adapter.updateJob('dead', { payload: '{}' }), 'conflict');
        await bench.adapter.forget('dead');
      },
    },
    {
      title: 'empties a child, whose outcome still reaches its parent (R23)',
      only: ['retention', 'children', 'steps'],
      async run(bench) {
        await addFamily(bench, ['a', 'b'], { removeOnDone: true, removeOnDead: true }, { removeOnDone: true });
        const [a, b] = await bench.claim({ limit: 2 });
        await bench.adapter.save(a!, 'step', 'secret');
        await bench.adapter.ack(a!, 'result');
        await bench.fail(b!);
        assert.deepEqual([(await bench.get('a')).emptied, await bench.saved('a', { of: 'steps' })], [true, []]);
        assert.deepEqual(await bench.saved('parent', { of: 'outcomes' }), [
          { name: 'a', state: 'done', text: 'result' },
          { name: 'b', state: 'dead', text: 'it failed' },
        ]);
        await bench.adapter.ack(await bench.take('parents'));
        assert.deepEqual([await bench.adapter.get('parent'), await bench.saved('parent', { of: 'outcomes' })], [null, []]);
      },
    },
    {
      title: "stores a child's result and wakes its parent if the ack asks for the removal (R23)",
      only: ['retention', 'children'],
      async run(bench) {
        await addFamily(bench, ['a']);
        await bench.adapter.ack(await bench.take(), 'result', REMOVE);
        assert.deepEqual(await bench.saved('parent', { of: 'outcomes' }), [{ name: 'a', state: 'done', text: 'result' }]);
        await bench.assertStates({ parent: 'ready' });
      },
    },
    {
      title: 'releases the slot and the unique key of a deleted job (R19, R24)',
      only: ['retention', 'groups', 'unique'],
      async run(bench) {
        const group = { key: 'acme', limit: 1 };
        await bench.add({ group, unique: { key: 'key' }, removeOnDone: true });
        const next = await bench.add({ group });
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ [next]: 'ready' });
        assert.equal(await bench.adapter.getByKey('kit', 'key'), null);
      },
    },
    {
      title: 'keeps the options across a crash, and does not restore a deleted job',
      only: ['retention', 'persistent'],
      async run(bench) {
        const [, waiting] = await bench.addAll(2, () => ({ removeOnDone: true }));
        await bench.adapter.ack(await bench.take());
        await bench.crash();
        const { id, epoch } = await bench.take();
        assert.equal(id, waiting);
        await bench.adapter.ack({ id, epoch });
        await bench.reopen();
        assert.deepEqual(await bench.all(), []);
      },
    },
    {
      title: 'keeps the options and the emptied state of imported jobs',
      only: ['retention', 'importer'],
      async run(bench) {
        const waiting = await movedJob(bench, { id: 'waiting', removeOnDone: true });
        const finished = { state: 'done', epoch: 1, starts: 1, startedAt: waiting.createdAt, finishedAt: waiting.createdAt } as const;
        await importJobs(bench, [waiting, { ...waiting, ...finished, id: 'emptied', dedupeKey: 'key', finishedForMs: 1, emptied: true }]);
        await bench.adapter.ack(await bench.take());
        assert.deepEqual([await bench.adapter.get('waiting'), (await bench.get('emptied')).emptied], [null, true]);
      },
    },
    {
      title: 'prunes the oldest dead jobs beyond keepDead, and no others',
      only: ['retention'],
      async run(bench) {
        const ids = [await finish(bench, 'done')];
        for (let i = 0; i < 4; i++) {
          ids.push(await finish(bench, 'dead'));
          await bench.advance(2);
        }
        assert.equal(await bench.adapter.prune({ ...NO_LIMIT, keepDead: 0 }), 0);
        assert.equal(await bench.adapter.prune({ ...NO_LIMIT, keepDead: 1 }), 3);
        assert.deepEqual(
          (await bench.all()).map(({ id }) => id),
          [ids[0], ids[4]],
        );
      },
    },
    {
      title: 'is rejected by name if it is invalid, or if the storage does not support it',
      async run(bench) {
        await rejectsField(bench.add({ removeOnDone: 'yes' as never }), 'removeOnDone');
        await rejectsField(bench.adapter.prune({ ...NO_LIMIT, keepDead: -1 }), 'keepDead');
        if (bench.capabilities.retention) return;
        await rejectsField(bench.add({ removeOnDead: true }), 'removeOnDead');
        await rejectsField(bench.adapter.prune({ ...NO_LIMIT, keepDead: 1 }), 'keepDead');
        await bench.add();
        await rejectsField(bench.adapter.ack(await bench.take(), null, REMOVE), 'remove');
      },
    },
  ],
};
