import type { JobRecord } from '../../contract/index.js';
import { LONG_SEARCH } from '../../shared-rules/ancestor-search.js';
import { MAX_LEADING_STARTS } from '../../shared-rules/ranks.js';
import { CLEAN_UP_VALUE } from '../../shared-rules/saved-values.js';
import assert from '../assert.js';
import { rejects, rejectsField } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';
import {
  addChildren,
  addEach,
  awaitChildren,
  awaitSignal,
  continueAsChildren,
  drain,
  HOUR_MS,
  restartIfPersistent,
  sendSignal,
  takeNext,
} from '../workflows.js';

const ONLY = ['keptSlots', 'signals', 'children', 'groupHolds', 'promotes', 'edits'] as const;
const ONE = { group: { key: 'acme', limit: 1, keepSlot: true } };
const TWO = { group: { key: 'acme', limit: 2, keepSlot: true } };
const MIDDLE = { group: { ...TWO.group, key: 'middle' } };

/** Adds `length` generations below a running job, and returns the last one, which is running. Each also has a child in another group. */
async function descend(bench: Workbench, from: JobRecord, length: number): Promise<JobRecord> {
  let last = from;
  for (let depth = 0; depth < length; depth++) {
    const part = bench.newJob({ parent: last.id, group: { key: 'other', limit: 1 }, delayMs: HOUR_MS });
    await bench.adapter.enqueue([part, bench.newJob({ id: `${from.id}.${depth}`, parent: last.id })], { lease: last });
    last = await bench.take();
  }
  return last;
}

/** Returns the last job of a chain in which `top` and `middle` keep slots in two groups, far from each other and from that job. */
async function startLongChain(bench: Workbench): Promise<JobRecord> {
  await bench.add({ ...TWO, id: 'top' });
  await addChildren(bench, await descend(bench, await bench.take(), LONG_SEARCH), ['middle'], MIDDLE);
  return descend(bench, await bench.take(), LONG_SEARCH + 1);
}

async function marks(bench: Workbench): Promise<Record<string, true | undefined>> {
  return { top: (await bench.get('top')).lendsSlot, middle: (await bench.get('middle')).lendsSlot };
}

const WAITS: Readonly<Record<string, (bench: Workbench, job: JobRecord) => Promise<unknown>>> = {
  'a sleep': (bench, job) => bench.adapter.release(job, { inMs: HOUR_MS }),
  'a backoff': (bench, job) => bench.fail(job, HOUR_MS),
  'a wait for a signal': awaitSignal,
  'a wait for others without descendants': (bench, job) => bench.awaitOthers(job, HOUR_MS),
  async 'a wait for children in another group'(bench, job) {
    await addChildren(bench, job, [`${job.id}-child`], { ...TWO, queue: 'children' });
    await awaitChildren(bench, job);
  },
};

const waits = Object.entries(WAITS).flatMap(([how, wait]): KitCase[] => [
  {
    title: `keeps the slot through ${how}, also across a restart`,
    only: ONLY,
    async run(bench) {
      await addEach(bench, ['a', 'b', 'c'], TWO);
      for (const job of await bench.claim({ limit: 10 })) await wait(bench, job);
      await restartIfPersistent(bench);
      assert.deepEqual(await bench.claimIds(), []);
      assert.equal((await bench.adapter.groups('default')).groups[0]?.slots, 2);
      await bench.adapter.promote('b');
      assert.deepEqual(await drain(bench), ['b', 'c']);
    },
  },
  {
    title: `frees the slot if the job is cancelled or deleted during ${how}`,
    only: ONLY,
    async run(bench) {
      await addEach(bench, ['a', 'b', 'c', 'd', 'e'], TWO);
      for (const job of await bench.claim({ limit: 10 })) await wait(bench, job);
      await bench.adapter.cancel('a');
      await bench.assertStates({ c: 'ready', d: 'group' });
      await bench.adapter.deleteJob('b');
      await bench.assertStates({ d: 'ready', e: 'group' });
    },
  },
]);

export const keptSlots: KitChapter = {
  title: 'jobs that keep their slots (R19)',
  cases: [
    {
      title: 'stores keepSlot only if it is true, and rejects it without the capability',
      only: ['groups'],
      async run(bench) {
        await bench.add({ id: 'a', group: { ...TWO.group, keepSlot: false } });
        assert.deepEqual((await bench.get('a')).group, { key: 'acme', limit: 2 });
        await rejectsField(bench.add({ group: { ...TWO.group, keepSlot: 'yes' as never } }), 'group.keepSlot');
        if (!bench.capabilities.keptSlots) return rejectsField(bench.add(TWO), 'group.keepSlot');
        assert.ok(bench.capabilities.ranks, 'an adapter with keptSlots has ranks');
        assert.deepEqual((await bench.get(await bench.add(TWO))).group, TWO.group);
      },
    },
    ...waits,
    {
      title: 'holds no slot before the first start',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['later', 'much-later'], { ...TWO, delayMs: HOUR_MS });
        await addEach(bench, ['a', 'b'], TWO);
        assert.deepEqual(await bench.claimIds(), ['a', 'b']);
      },
    },
    {
      title: 'keeps the slot through its clean-up',
      only: [...ONLY, 'cleanUps'],
      async run(bench) {
        await addEach(bench, ['a', 'b', 'c'], TWO);
        const [a] = await bench.claim({ limit: 10 });
        await bench.adapter.save(a!, CLEAN_UP_VALUE, '');
        await awaitSignal(bench, a!);
        await bench.adapter.cancel('a');
        await bench.fail(await takeNext(bench, 'a'), HOUR_MS);
        await bench.assertStates({ c: 'group' });
        await bench.adapter.promote('a');
        assert.deepEqual(await drain(bench), ['a', 'c']);
      },
    },
    {
      title: 'lends the slot to its children, which go before new jobs at any number of starts',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['parent', 'next'], ONE);
        for (let start = 0; start < MAX_LEADING_STARTS; start++) await bench.adapter.release(await bench.take());
        const parent = await takeNext(bench, 'parent');
        await addChildren(bench, parent, ['a', 'b'], ONE);
        await awaitChildren(bench, parent);
        await restartIfPersistent(bench);
        assert.deepEqual([(await bench.get('parent')).lendsSlot, (await bench.get('a')).lendsSlot], [true, undefined]);
        assert.deepEqual(await drain(bench), ['a', 'b', 'parent', 'next']);
      },
    },
    {
      title: 'lets descendants at any depth go before new jobs',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['root', 'next'], ONE);
        await continueAsChildren(bench, ['root', 'child', 'grandchild', 'deeper'], ONE);
        assert.deepEqual(await drain(bench), ['deeper', 'next']);
      },
    },
    {
      title: 'has no rank before its first start, so that it cannot take a slot that is lent',
      only: ONLY,
      async run(bench) {
        await bench.add({ ...ONE, id: 'started' });
        const started = await bench.take();
        const preparation = bench.newJob({ parent: 'woken', queue: 'children' });
        await bench.adapter.enqueue([bench.newJob({ ...ONE, id: 'woken', forChildren: true }), preparation]);
        await bench.adapter.ack(await bench.take('children'));
        await addChildren(bench, started, ['child'], ONE);
        await awaitChildren(bench, started);
        await restartIfPersistent(bench);
        assert.deepEqual(await drain(bench), ['child', 'started', 'woken']);
      },
    },
    {
      title: 'lends the slot to a grandchild while it is already waiting',
      only: ONLY,
      async run(bench) {
        await bench.add({ ...ONE, id: 'top' });
        const top = await bench.take();
        await addChildren(bench, top, ['middle'], { queue: 'children' });
        await awaitChildren(bench, top);
        assert.equal((await bench.get('top')).lendsSlot, undefined);
        await addChildren(bench, await bench.take('children'), ['bottom'], { group: { key: 'acme', limit: 1 } });
        await bench.assertStates({ top: 'children', bottom: 'ready' });
        assert.deepEqual([(await bench.get('top')).lendsSlot, (await bench.get('middle')).lendsSlot], [true, undefined]);
      },
    },
    {
      title: 'marks a parent whose descendant is in the same batch',
      only: ONLY,
      async run(bench) {
        const parent = bench.newJob({ ...ONE, id: 'top', forChildren: true });
        const middle = bench.newJob({ id: 'middle', parent: 'top', forChildren: true });
        await bench.adapter.enqueue([parent, middle, bench.newJob({ ...ONE, id: 'bottom', parent: 'middle' })]);
        assert.equal((await bench.get('top')).lendsSlot, true);
        assert.deepEqual(await drain(bench), ['bottom', 'middle', 'top']);
      },
    },
    {
      title: 'marks distant ancestors, each only for a descendant in its own group',
      only: ONLY,
      async run(bench) {
        const last = await startLongChain(bench);
        assert.deepEqual(await marks(bench), { top: undefined, middle: undefined });
        await addChildren(bench, last, ['a'], MIDDLE);
        assert.deepEqual(await marks(bench), { top: undefined, middle: true });
        await addChildren(bench, last, ['b'], TWO);
        assert.deepEqual(await marks(bench), { top: true, middle: true });
      },
    },
    {
      title: 'marks no job above a deleted ancestor',
      only: ONLY,
      async run(bench) {
        const last = await startLongChain(bench);
        await bench.adapter.ack(await bench.get('top.1'));
        await bench.adapter.deleteJob('top.1');
        await addChildren(bench, last, ['a'], TWO);
        await addChildren(bench, last, ['b'], MIDDLE);
        assert.deepEqual(await marks(bench), { top: undefined, middle: true });
      },
    },
    {
      title: 'keeps the mark after its children are gone, and lends the slot only while it waits for children',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['parent', 'next'], ONE);
        const parent = await bench.take();
        await addChildren(bench, parent, ['child'], ONE);
        await bench.adapter.deleteJob('child');
        await awaitSignal(bench, parent);
        await restartIfPersistent(bench);
        assert.equal((await bench.get('parent')).lendsSlot, true);
        await bench.assertStates({ next: 'group' });
        await sendSignal(bench, 'parent');
        assert.deepEqual(await drain(bench), ['parent', 'next']);
      },
    },
    {
      title: 'goes before all priorities after a pause has taken its slot, and cannot be delayed then',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['a', 'b'], { ...TWO, priority: 0 });
        const [a, b] = await bench.claim({ limit: 10 });
        await bench.adapter.pauseGroup('default', 'acme');
        await bench.add({ ...TWO, id: 'urgent', priority: 9 });
        for (const job of [b!, a!]) await bench.adapter.release(job);
        await rejects(bench.adapter.updateJob('a', { runAt: a!.createdAt + HOUR_MS }), 'conflict');
        await restartIfPersistent(bench);
        await bench.adapter.resumeGroup('default', 'acme');
        assert.deepEqual(await bench.claimIds(), ['b', 'a']);
      },
    },
    {
      title: 'waits behind the children of running workflows after a retry, so that a bulk retry does not exceed the limit',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['a', 'b'], ONE);
        for (const id of ['a', 'b']) await bench.fail(await takeNext(bench, id));
        for (const id of ['a', 'b']) await bench.adapter.redrive(id);
        const parent = await takeNext(bench, 'a');
        await addChildren(bench, parent, ['child'], ONE);
        await awaitChildren(bench, parent);
        assert.deepEqual(await drain(bench), ['child', 'a', 'b']);
      },
    },
  ],
};
