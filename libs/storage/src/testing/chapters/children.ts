import type { Lease, NewJob } from '../../contract/index.js';
import { DEBOUNCE_GROUP_PREFIX } from '../../shared-rules/debounce-group.js';
import assert from '../assert.js';
import { pending, rejects, rejectsField, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;

/** Enqueues the job `parent` into the queue `parents`, where it waits for children with the given ids in the default queue. */
export function addFamily(bench: Workbench, ids: readonly string[], child: Partial<NewJob> = {}, parent: Partial<NewJob> = {}) {
  return bench.adapter.enqueue([
    bench.newJob({ id: 'parent', queue: 'parents', forChildren: true, ...parent }),
    ...ids.map((id) => bench.newJob({ id, parent: 'parent', ...child })),
  ]);
}

function addChild(bench: Workbench, lease: Lease, id: string, fields: Partial<NewJob> = {}) {
  return bench.adapter.enqueue([bench.newJob({ id, parent: lease.id, ...fields })], { lease });
}

/** Makes the job `parent` of a debounce group wait for `child`, while the job `newer` waits for the group's slot. */
async function waitInDebounceGroup(bench: Workbench, inMs = HOUR_MS): Promise<void> {
  const group = { key: `${DEBOUNCE_GROUP_PREFIX}kit/doc`, limit: 1 };
  await bench.add({ id: 'parent', group });
  const parent = await bench.take();
  await addChild(bench, parent, 'child', { queue: 'children' });
  await bench.add({ id: 'newer', group });
  await bench.adapter.release(parent, { forChildren: true, inMs });
  // This read also makes the release durable (R14).
  await bench.assertStates({ newer: 'group' });
}

/** Asserts that `parent` runs first and `newer` after it, and deletes all three jobs. */
async function assertParentResumesFirst(bench: Workbench): Promise<void> {
  for (const id of ['parent', 'newer']) {
    const jobs = await bench.claim({ limit: 10 });
    assert.deepEqual(
      jobs.map((job) => [job.id, job.waitsFor]),
      [[id, undefined]],
    );
    await bench.adapter.ack(jobs[0]!);
  }
  for (const id of ['parent', 'newer', 'child']) await bench.adapter.deleteJob(id);
}

export const children: KitChapter = {
  title: 'children (R21, R22)',
  cases: [
    {
      title: 'keep their parent waiting until the last of them has finished, however they finish',
      only: ['children'],
      async run(bench) {
        await addFamily(bench, ['a', 'b', 'c']);
        const [a, b] = await bench.claim({ limit: 2 });
        assert.equal(a!.parent, 'parent');
        await bench.adapter.ack(a!);
        await bench.fail(b!);
        await bench.fail(await bench.take(), HOUR_MS);
        await bench.assertStates({ parent: 'children' });
        assert.deepEqual(await bench.claim({ queue: 'parents' }), []);
        const cancelled = await bench.adapter.cancel('c');
        await bench.assertStates({ parent: 'ready' });
        const parent = await bench.take('parents');
        assert.deepEqual([parent.starts, parent.attempts], [1, 0]);
        assert.ok(parent.runAt < cancelled.finishedAt! + HOUR_MS, 'a woken parent does not keep its timeout as runAt');
      },
    },
    {
      title: 'can have children of their own, which run first',
      only: ['children'],
      async run(bench) {
        await bench.addAll(4, (i) => ({ id: `level${i}`, forChildren: i < 3, ...(i > 0 && { parent: `level${i - 1}` }) }));
        for (const id of ['level3', 'level2', 'level1', 'level0']) {
          const claimed = await bench.claim({ limit: 10 });
          assert.deepEqual(
            claimed.map((job) => job.id),
            [id],
          );
          await bench.adapter.ack(claimed[0]!);
        }
      },
    },
    {
      title: 'can be added to a running job, which then waits without using an attempt',
      only: ['children'],
      async run(bench) {
        await bench.add({ id: 'parent', queue: 'parents', maxAttempts: 1 });
        const parent = await bench.take('parents');
        await addChild(bench, parent, 'a');
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ parent: 'active' });
        await addChild(bench, parent, 'b');
        for (let i = 0; i < 2; i++) await bench.adapter.release(parent, { inMs: HOUR_MS, forChildren: true });
        await rejects(bench.adapter.release(parent, { inMs: HOUR_MS }), 'lease_lost', 'a plain release is another call (R4)');
        await bench.assertStates({ parent: 'children' });
        await bench.adapter.ack(await bench.take());
        await bench.adapter.release(parent, { inMs: HOUR_MS, forChildren: true });
        const { starts, releases, attempts } = await bench.take('parents');
        assert.deepEqual([starts, releases, attempts], [2, 1, 0]);
      },
    },
    {
      title: 'are not waited for if none is open, and do not wake a parent that is delayed for another reason',
      only: ['children'],
      async run(bench) {
        await addFamily(bench, []);
        await bench.adapter.release(await bench.take('parents'), { forChildren: true });
        const parent = await bench.take('parents');
        await addChild(bench, parent, 'a');
        await bench.fail(parent, HOUR_MS);
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ parent: 'delayed' });
      },
    },
    {
      title: 'are not waited for after the timeout or a promote, and continue regardless',
      only: ['children', 'promotes'],
      async run(bench) {
        await addFamily(bench, ['a'], {}, { delayMs: 5 });
        await bench.advance(20);
        await bench.adapter.release(await bench.take('parents'), { forChildren: true });
        await bench.assertStates({ parent: 'children' });
        assert.equal((await bench.adapter.promote('parent')).state, 'ready');
        await bench.adapter.release(await bench.take('parents'), { inMs: HOUR_MS });
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ parent: 'delayed', a: 'done' }, 'an earlier wait does not apply to a later delay');
      },
    },
    {
      title: 'need the lease of a parent that is not in their batch',
      only: ['children'],
      async run(bench) {
        await bench.add({ id: 'parent' });
        const lease = await bench.take();
        const batch = [bench.newJob({ id: 'plain' }), bench.newJob({ id: 'child', parent: 'parent' })];
        await rejects(bench.adapter.enqueue(batch), 'lease_lost');
        await rejects(bench.adapter.enqueue(batch, { lease: { ...lease, epoch: lease.epoch + 1 } }), 'lease_lost');
        await bench.adapter.release(lease);
        await rejects(bench.adapter.enqueue(batch, { lease }), 'lease_lost');
        await rejects(addChild(bench, { id: 'missing', epoch: 1 }, 'child'), 'lease_lost');
        await rejects(bench.add({ id: 'self', parent: 'self' }), 'lease_lost');
        assert.equal((await bench.all()).length, 1);
      },
    },
    {
      title: 'can be requested again by the same parent, but not by another',
      only: ['children'],
      async run(bench) {
        const same = { fingerprint: 'same', queue: 'children' };
        await bench.addAll(2);
        const [first, second] = await bench.claim({ limit: 2 });
        const [created] = await addChild(bench, first!, 'child', same);
        assert.deepEqual(await addChild(bench, first!, 'child', same), [{ ...created, created: false }]);
        await rejects(addChild(bench, second!, 'child', same), 'conflict');
        await rejects(bench.add({ id: 'child', ...same }), 'conflict');
        await bench.add({ id: 'plain', ...same });
        await rejects(addChild(bench, first!, 'plain', same), 'conflict');
        assert.deepEqual((await bench.get(first!.id)).children, { open: 1, done: 0, dead: 0, cancelled: 0 });
      },
    },
    {
      title: 'are skipped if their parent in the batch is a repeat',
      only: ['children'],
      async run(bench) {
        const tree = (n: number) => [
          bench.newJob({ id: `parent${n}`, dedupeKey: 'key', fingerprint: 'same', forChildren: true }),
          bench.newJob({ id: `child${n}`, parent: `parent${n}`, forChildren: true }),
          bench.newJob({ id: `grandchild${n}`, parent: `child${n}` }),
        ];
        const [parent] = await bench.adapter.enqueue(tree(1));
        const repeat = { ...parent, created: false };
        for (const n of [1, 2]) assert.deepEqual(await bench.adapter.enqueue(tree(n)), [repeat, repeat, repeat]);
        assert.equal((await bench.all()).length, 3);
      },
    },
    {
      title: 'wake a claim that waits for their parent, also in another process',
      only: ['children'],
      async run(bench) {
        await addFamily(bench, ['a']);
        const waiting = bench.claim(
          { queue: 'parents', waitMs: HOUR_MS },
          bench.capabilities.shared ? await bench.second() : bench.adapter,
        );
        await pending(waiting, 'the child is open');
        await bench.adapter.ack(await bench.take());
        assert.equal((await within(waiting, 'the claim that waits for the parent'))[0]?.id, 'parent');
      },
    },
    {
      title: 'wake their parent when the last of them finish at the moment it starts to wait',
      only: ['children'],
      async run(bench) {
        const other = bench.capabilities.shared ? await bench.second() : bench.adapter;
        await bench.add({ id: 'parent', queue: 'parents' });
        for (let round = 0; round < 10; round++) {
          const parent = await bench.take('parents');
          for (const name of ['a', 'b']) await addChild(bench, parent, `${name}${round}`);
          const [a, b] = await bench.claim({ limit: 2 });
          await Promise.all([other.ack(a!), bench.adapter.release(parent, { forChildren: true }), bench.adapter.ack(b!)]);
          await bench.assertStates({ parent: 'ready' });
        }
      },
    },
    {
      title: "can use the slot of their waiting parent, which rejoins the end of its group's wait queue",
      only: ['children', 'groups'],
      async run(bench) {
        const group = { key: 'acme', limit: 1 };
        await bench.add({ id: 'parent', group });
        const parent = await bench.take();
        await addChild(bench, parent, 'child', { group });
        await bench.add({ id: 'other', group });
        await bench.adapter.release(parent, { forChildren: true });
        await bench.assertStates({ parent: 'children', child: 'ready', other: 'group' });
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ parent: 'group', other: 'ready' });
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ parent: 'ready' });
      },
    },
    {
      title: 'leave the slot of a debounce group with their waiting parent, across a crash too (R19)',
      only: ['children', 'groups'],
      async run(bench) {
        await waitInDebounceGroup(bench);
        if (bench.capabilities.persistent) await bench.crash();
        await bench.assertStates({ parent: 'children', newer: 'group' });
        await bench.adapter.ack(await bench.take('children'));
        if (bench.capabilities.persistent) await bench.crash();
        await assertParentResumesFirst(bench);
      },
    },
    {
      title: 'leave that slot with their parent if its wait times out, is promoted or is updated (R19)',
      only: ['children', 'groups', 'promotes', 'edits'],
      async run(bench) {
        await waitInDebounceGroup(bench, bench.ms(50));
        await bench.advance(2 * bench.ms(50));
        await assertParentResumesFirst(bench);

        await waitInDebounceGroup(bench);
        await bench.adapter.promote('parent');
        await assertParentResumesFirst(bench);

        await waitInDebounceGroup(bench);
        await bench.adapter.updateJob('parent', { priority: 0, runAt: (await bench.get('parent')).runAt + HOUR_MS });
        await bench.assertStates({ parent: 'children', newer: 'group' });
        await bench.adapter.updateJob('parent', { runAt: 0 });
        await assertParentResumesFirst(bench);
      },
    },
    {
      title: 'do not keep that slot for a parent that is cancelled or deleted (R19)',
      only: ['children', 'groups', 'edits'],
      async run(bench) {
        await waitInDebounceGroup(bench);
        await bench.adapter.cancel('parent');
        await bench.adapter.redrive('parent');
        await bench.assertStates({ parent: 'group', newer: 'ready' });
        for (const id of ['parent', 'newer', 'child']) await bench.adapter.deleteJob(id);

        await waitInDebounceGroup(bench);
        await bench.adapter.deleteJob('parent');
        await bench.assertStates({ newer: 'ready' });
      },
    },
    {
      title: 'keep a parent waiting again that is cancelled and redriven before it has started (R28)',
      only: ['children', 'edits', 'groups'],
      async run(bench) {
        const group = { key: 'acme', limit: 1 };
        await addFamily(bench, ['a'], {}, { delayMs: HOUR_MS, group });
        const { runAt } = await bench.adapter.cancel('parent');
        const parent = await bench.adapter.redrive('parent');
        assert.deepEqual([parent.state, parent.waitsFor, parent.runAt], ['delayed', 'children', runAt]);
        if (bench.capabilities.persistent) await bench.crash();
        await bench.add({ id: 'other', queue: 'parents', group });
        await bench.assertStates({ parent: 'children', other: 'ready' });
        await bench.adapter.cancel('other');
        await bench.adapter.ack(await bench.take());
        await bench.assertStates({ parent: 'ready' });
      },
    },
    {
      title: 'do not delay a redriven parent whose wait has been stopped, or that has started (R28)',
      only: ['children', 'edits', 'promotes'],
      async run(bench) {
        await addFamily(bench, ['a']);
        await bench.adapter.promote('parent');
        await bench.adapter.cancel('parent');
        assert.equal((await bench.adapter.redrive('parent')).state, 'ready');
        await bench.adapter.release(await bench.take('parents'), { forChildren: true });
        await bench.adapter.cancel('parent');
        assert.equal((await bench.adapter.redrive('parent')).state, 'ready');
      },
    },
    {
      title: 'do not leave a redriven parent waiting for its timeout if they have finished since its cancellation (R28)',
      only: ['children', 'edits'],
      async run(bench) {
        await addFamily(bench, ['a'], {}, { delayMs: HOUR_MS });
        await bench.adapter.cancel('parent');
        await bench.adapter.deleteJob('a');
        if (bench.capabilities.persistent) await bench.crash();
        assert.equal((await bench.adapter.redrive('parent')).state, 'ready');
      },
    },
    {
      title: 'still hold and wake their parent after a crash',
      only: ['children', 'persistent'],
      async run(bench) {
        await addFamily(bench, ['a', 'b']);
        await bench.adapter.ack(await bench.take());
        await bench.crash();
        await bench.assertStates({ parent: 'children' });
        await bench.adapter.ack(await bench.take());
        await bench.crash();
        await bench.assertStates({ parent: 'ready' });
      },
    },
    {
      title: 'are rejected by name if the request is invalid, or if the storage does not support them',
      async run(bench) {
        await rejectsField(bench.add({ parent: 'not an id' }), 'parent');
        await rejectsField(bench.add({ forChildren: 'yes' as unknown as boolean }), 'forChildren');
        await bench.add();
        const lease = await bench.take();
        await rejectsField(bench.adapter.enqueue([bench.newJob()], { lease }), 'lease');
        if (bench.capabilities.children) return;
        await rejectsField(addChild(bench, lease, 'child'), 'parent');
        await rejectsField(bench.add({ forChildren: true }), 'forChildren');
        await rejectsField(bench.adapter.release(lease, { forChildren: true }), 'forChildren');
      },
    },
  ],
};
