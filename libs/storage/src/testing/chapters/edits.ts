import assert from '../assert.js';
import { pending, rejects, rejectsField, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import { addFamily } from './children.js';
import { finish } from './prune.js';

const HOUR_MS = 3_600_000;

export const deleteJob: KitChapter = {
  title: 'deleteJob and retrying a cancelled job (R28)',
  cases: [
    {
      title: 'deletes a job in any state except active, and does nothing if it is missing',
      async run(bench) {
        const finished = [await finish(bench, 'done'), await finish(bench, 'dead'), await finish(bench, 'cancelled')];
        const [active, ...waiting] = await bench.addAll(3, (i) => (i === 2 ? { delayMs: HOUR_MS } : {}));
        const lease = await bench.take();
        for (const id of [...finished, ...waiting]) {
          assert.deepEqual([await bench.adapter.deleteJob(id), await bench.adapter.deleteJob(id)], [true, false]);
        }
        await rejects(bench.adapter.deleteJob(active!), 'not_finished');
        assert.deepEqual([await bench.all(), await bench.claimIds()], [[lease], []]);
        if (bench.capabilities.persistent) await bench.crash();
        assert.equal((await bench.all()).length, 1);
      },
    },
    {
      title: 'leaves a job that is not in one of the given states',
      async run(bench) {
        const [active, ready] = await bench.addAll(2);
        await bench.take();
        for (const id of [active!, ready!]) assert.equal(await bench.adapter.deleteJob(id, { states: ['dead', 'delayed'] }), false);
        assert.equal(await bench.adapter.deleteJob(ready!, { states: ['dead', 'ready'] }), true);
        await rejectsField(bench.adapter.deleteJob(active!, { states: ['gone' as never] }), 'states[0]');
      },
    },
    {
      title: 'frees the id and the dedupe key, and delivers the job that reuses them once',
      async run(bench) {
        await bench.add({ id: 'again', dedupeKey: 'key' });
        const other = await bench.add();
        await bench.adapter.deleteJob('again');
        await bench.add({ id: 'again', dedupeKey: 'key', payload: 'second' });
        assert.deepEqual(await bench.claimIds(), [other, 'again']);
      },
    },
    {
      title: 'counts as a cancellation for a parent, a group and a unique key',
      only: ['children', 'groups', 'unique'],
      async run(bench) {
        const group = { key: 'acme', limit: 1 };
        await addFamily(bench, ['child'], { group });
        const holder = await bench.add({ group, unique: { key: 'key' } });
        await bench.adapter.deleteJob('child');
        await bench.assertStates({ parent: 'ready', [holder]: 'ready' });
        assert.deepEqual(await bench.saved('parent', { of: 'outcomes' }), [{ name: 'child', state: 'cancelled', text: null }]);
        await bench.adapter.deleteJob(holder);
        assert.equal(await bench.adapter.getByKey('kit', 'key'), null);
      },
    },
    {
      title: 'either deletes or delivers each job that is claimed at the same time',
      only: ['edits'],
      async run(bench) {
        const ids = await bench.addAll(200);
        const other = bench.capabilities.shared ? await bench.second() : bench.adapter;
        const remove = (id: string) => other.deleteJob(id, { states: ['ready'] });
        const [first, claimed, second] = await Promise.all([
          Promise.all(ids.filter((_, i) => i % 2 === 0).map(remove)),
          bench.claim({ limit: 50 }),
          Promise.all(ids.filter((_, i) => i % 2 === 1).map(remove)),
        ]);
        assert.equal([...first, ...second].filter(Boolean).length + claimed.length, ids.length);
        assert.deepEqual(await bench.all(), claimed);
      },
    },
    {
      title: 'makes a cancelled job ready again, even if it was cancelled while it was active',
      only: ['edits'],
      async run(bench) {
        const ids = await bench.addAll(2);
        const lease = await bench.take();
        for (const id of ids) await bench.adapter.cancel(id);
        await bench.adapter.release(lease);
        for (const id of ids) {
          const { state, starts, releases, cancelRequested, finishedAt } = await bench.adapter.redrive(id);
          assert.deepEqual([state, starts, releases, cancelRequested, finishedAt], ['ready', 0, 0, false, null]);
        }
        if (bench.capabilities.persistent) await bench.crash();
        const again = await bench.claim({ limit: 3 });
        for (const job of again) await bench.adapter.ack(job);
        assert.deepEqual(
          again.map(({ id }) => id),
          ids,
        );
      },
    },
    {
      title: 'keeps the run time of a cancelled job that has never started',
      only: ['edits'],
      async run(bench) {
        const id = await bench.add({ delayMs: HOUR_MS });
        const before = await bench.get(id);
        await bench.adapter.cancel(id);
        assert.deepEqual(await bench.adapter.redrive(id), before);
        if (bench.capabilities.persistent) await bench.crash();
        assert.deepEqual([await bench.get(id), await bench.claimIds()], [before, []]);
      },
    },
    {
      title: 'wakes a waiting claim when such a job is due',
      only: ['edits'],
      async run(bench) {
        const id = await bench.add({ delayMs: bench.ms(500) });
        await bench.adapter.cancel(id);
        const waiting = bench.claim({ waitMs: 60_000 });
        await pending(waiting, 'the claim waits while the job is cancelled');
        await bench.adapter.redrive(id);
        assert.equal((await bench.during(waiting, bench.ms(500), 'a claim of the redriven job'))[0]?.id, id);
      },
    },
    {
      title: 'does not keep the backoff of a cancelled job',
      only: ['edits'],
      async run(bench) {
        const id = await bench.add();
        await bench.adapter.nack(await bench.take(), { code: 'failed', message: 'no' }, { retryInMs: HOUR_MS });
        await bench.adapter.cancel(id);
        assert.equal((await bench.adapter.redrive(id)).state, 'ready');
      },
    },
    {
      title: 'does not delay a job again that was promoted before it was cancelled',
      only: ['edits', 'promotes'],
      async run(bench) {
        const id = await bench.add({ delayMs: HOUR_MS });
        await bench.adapter.promote(id);
        const { runAt, finishedAt } = await bench.adapter.cancel(id);
        assert.equal(runAt, finishedAt);
        if (bench.capabilities.persistent) await bench.crash();
        assert.equal((await bench.adapter.redrive(id)).state, 'ready');
      },
    },
    {
      title: 'gives a job that keeps its run time no slot, and returns a promoted job to the wait queue (R17)',
      only: ['edits', 'promotes', 'groups'],
      async run(bench) {
        await bench.addAll(3, (i) => ({ id: 'abc'[i], group: { key: 'acme', limit: 1 }, ...(i > 0 && { delayMs: HOUR_MS }) }));
        await bench.adapter.promote('c');
        for (const id of ['b', 'c']) await bench.adapter.cancel(id);
        if (bench.capabilities.persistent) await bench.crash();
        for (const id of ['b', 'c']) await bench.adapter.redrive(id);
        await bench.assertStates({ a: 'ready', b: 'delayed', c: 'group' });
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ b: 'delayed', c: 'ready' });
      },
    },
  ],
};

export const updateJob: KitChapter = {
  title: 'updateJob (R29)',
  cases: [
    {
      title: 'replaces the payload, and changes neither the position nor any other field',
      only: ['edits'],
      async run(bench) {
        const payload = 'é€🙂 "\\\0'.repeat(300);
        const finished = [await finish(bench, 'dead'), await finish(bench, 'cancelled')];
        const waiting = await bench.addAll(3, (i) => (i === 2 ? { delayMs: HOUR_MS } : {}));
        for (const id of [...finished, waiting[0]!, waiting[2]!]) {
          const expected = { ...(await bench.get(id)), payload };
          assert.deepEqual([await bench.adapter.updateJob(id, { payload }), await bench.get(id)], [expected, expected]);
        }
        const before = await bench.all();
        if (bench.capabilities.persistent) await bench.crash();
        assert.deepEqual(await bench.all(), before);
        assert.deepEqual(await bench.claimIds(), waiting.slice(0, 2));
      },
    },
    {
      title: 'moves a ready job to the end of its new priority',
      only: ['edits'],
      async run(bench) {
        await bench.addAll(5, (i) => ({ id: 'abcde'[i], priority: [5, 5, 5, 9, 1][i] }));
        await bench.adapter.updateJob('c', { priority: 9 });
        await bench.adapter.updateJob('d', { priority: 9 });
        await bench.adapter.updateJob('a', { priority: 1 });
        if (bench.capabilities.persistent) await bench.crash();
        assert.deepEqual(await bench.claimIds(), ['d', 'c', 'b', 'e', 'a']);
      },
    },
    {
      title: 'applies a new priority when a delayed or dead job becomes ready',
      only: ['edits', 'promotes'],
      async run(bench) {
        const dead = await bench.add();
        await bench.fail(await bench.take());
        const [delayed, ready] = await bench.addAll(2, (i) => (i === 0 ? { delayMs: HOUR_MS } : {}));
        await bench.adapter.updateJob(dead, { priority: 7 });
        await bench.adapter.updateJob(delayed!, { priority: 6 });
        await bench.adapter.promote(delayed!);
        await bench.adapter.redrive(dead);
        assert.deepEqual(await bench.claimIds(), [dead, delayed, ready]);
      },
    },
    {
      title: 'delays a ready job, and postpones or promotes a delayed one',
      only: ['edits'],
      async run(bench) {
        await bench.addAll(4, (i) => ({ id: 'abcd'[i], ...(i >= 2 && { delayMs: i === 2 ? bench.ms(300) : HOUR_MS }) }));
        const now = (await bench.get('a')).createdAt;
        for (const id of ['a', 'c']) assert.equal((await bench.adapter.updateJob(id, { runAt: now + HOUR_MS })).runAt, now + HOUR_MS);
        for (const id of ['d', 'b']) await bench.adapter.updateJob(id, { runAt: now - HOUR_MS });
        if (bench.capabilities.persistent) await bench.crash();
        await bench.advance(bench.ms(300) + 1);
        assert.deepEqual(await bench.claimIds(), ['b', 'd']);
        await bench.assertStates({ a: 'delayed', c: 'delayed' });
      },
    },
    {
      title: 'wakes a waiting claim at the new run time',
      only: ['edits'],
      async run(bench) {
        const id = await bench.add({ delayMs: HOUR_MS });
        const waiting = bench.claim({ waitMs: 60_000 });
        await pending(waiting, 'the claim waits while nothing is due');
        await bench.adapter.updateJob(id, { runAt: (await bench.get(id)).createdAt + bench.ms(200) });
        assert.equal((await bench.during(waiting, bench.ms(200), 'a claim of the updated job'))[0]?.id, id);
      },
    },
    {
      title: 'reorders the wait queue of a group, and frees the slot of a job that it delays (R17, R19)',
      only: ['edits', 'groups'],
      async run(bench) {
        await bench.addAll(5, (i) => ({ id: 'abcde'[i], group: { key: 'acme', limit: 2 } }));
        const runAt = (await bench.get('a')).createdAt + HOUR_MS;
        await bench.adapter.updateJob('e', { priority: 9 });
        await bench.adapter.updateJob('c', { runAt });
        await bench.adapter.updateJob('a', { runAt });
        await bench.assertStates({ a: 'delayed', b: 'ready', c: 'delayed', d: 'group', e: 'ready' });
        for (const job of await within(bench.claim({ limit: 5 }), 'a claim')) await bench.adapter.ack(job);
        assert.deepEqual(await bench.claimIds(), ['d']);
      },
    },
    {
      title: 'keeps a group with a limit of 1 to one holder, whether or not the delayed job has started before',
      only: ['edits', 'groups'],
      async run(bench) {
        await bench.addAll(3, (i) => ({ id: 'abc'[i], group: { key: 'acme', limit: 1 } }));
        const runAt = (await bench.get('a')).createdAt + HOUR_MS;
        await bench.fail(await bench.take());
        await bench.adapter.redrive('a');
        await rejects(bench.adapter.updateJob('a', { runAt }), 'conflict');
        await bench.adapter.updateJob('b', { runAt });
        await bench.assertStates({ a: 'group', b: 'delayed', c: 'ready' });
        await bench.adapter.release(await bench.take());
        await bench.adapter.updateJob('c', { runAt });
        await bench.assertStates({ a: 'group', b: 'delayed', c: 'delayed' });
      },
    },
    {
      title: 'still recognizes a repeat of the original request (R11)',
      only: ['edits'],
      async run(bench) {
        const request = bench.newJob({ id: 'job', fingerprint: 'first' });
        await bench.adapter.enqueue([request]);
        await bench.adapter.updateJob('job', { payload: 'changed', priority: 9 });
        assert.equal((await bench.adapter.enqueue([request]))[0]!.created, false);
        assert.equal((await bench.get('job')).payload, 'changed');
      },
    },
    {
      title: 'rejects a job that is active, done or unknown, and a run time for a dead job',
      only: ['edits'],
      async run(bench) {
        const [done, dead, active] = [await finish(bench, 'done'), await finish(bench, 'dead'), await bench.add()];
        await bench.take();
        const before = await bench.all();
        await rejects(bench.adapter.updateJob(active, { payload: 'new' }), 'not_finished');
        await rejects(bench.adapter.updateJob(done, { payload: 'new' }), 'already_finished');
        await rejects(bench.adapter.updateJob(dead, { payload: 'new', runAt: 1 }), 'already_finished');
        await rejects(bench.adapter.updateJob('missing', { payload: 'new' }), 'not_found');
        assert.deepEqual(await bench.all(), before);
      },
    },
    {
      title: 'is rejected by name if it is invalid, or if the storage does not support it',
      async run(bench) {
        const id = await bench.add();
        await rejectsField(bench.adapter.updateJob(id, {}), 'update');
        await rejectsField(bench.adapter.updateJob(id, { priority: 10 }), 'priority');
        await rejectsField(bench.adapter.updateJob(id, { queue: 'other' } as never), 'queue');
        if (!bench.capabilities.edits) await rejectsField(bench.adapter.updateJob(id, { priority: 1 }), 'id');
      },
    },
  ],
};
