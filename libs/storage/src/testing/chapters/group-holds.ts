import { LIMITS, type GroupRate, type GroupStatus, type JobRecord, type NewJob } from '../../contract/index.js';
import assert from '../assert.js';
import { pending, rejects, rejectsField, within } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;
const KEY = 'acme';
const HOURLY: GroupRate = { jobs: 1, perMs: HOUR_MS };

/** Enqueues jobs with the given ids into one group, as one batch. */
function addGroup(bench: Workbench, ids: readonly string[], limit: number, rate?: GroupRate, fields: Partial<NewJob> = {}) {
  return bench.addAll(ids.length, (i) => ({ id: ids[i], group: { key: KEY, limit, ...(rate && { rate }) }, ...fields }));
}

const pause = (bench: Workbench, forMs?: number): Promise<void> => bench.adapter.pauseGroup('default', KEY, { forMs });
const resume = (bench: Workbench): Promise<void> => bench.adapter.resumeGroup('default', KEY);

async function status(bench: Workbench): Promise<GroupStatus | undefined> {
  return (await bench.adapter.groups('default', { key: KEY })).groups[0];
}

/** Asserts that the group is held for the given reason until about `forMs` after the job was created. */
async function assertHeld(bench: Workbench, reason: string, forMs: number, id = 'a'): Promise<void> {
  const hold = (await status(bench))?.hold;
  assert.equal(hold?.reason, reason);
  const leftMs = hold.until - (await bench.get(id)).createdAt;
  assert.ok(Number.isInteger(leftMs) && Math.abs(leftMs - forMs) < 60_000, `the group is held for ${forMs} ms, not ${leftMs} ms`);
}

/** Claims and finishes the jobs of a group one at a time, and asserts their order. */
async function assertOrder(bench: Workbench, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const job = await bench.take();
    assert.equal(job.id, id);
    await bench.adapter.ack(job);
  }
}

/** The ways in which an active job returns to the ready queue without leaving its slot, in a group with a limit of 1. */
const RETURNS: Readonly<Record<string, (bench: Workbench, job: JobRecord) => Promise<unknown>>> = {
  'a release': (bench, job) => bench.adapter.release(job),
  'a requeue': (bench, job) => bench.adapter.requeue(job, 'hung'),
  'an immediate retry': (bench, job) => bench.fail(job, 0),
  'a backoff': (bench, job) => bench.fail(job, 5).then(() => bench.advance(20)),
  'a snooze': (bench, job) => bench.adapter.release(job, { inMs: 5 }).then(() => bench.advance(20)),
  'a promotion': (bench, job) => bench.fail(job, HOUR_MS).then(() => bench.adapter.promote(job.id)),
};

const returns = Object.entries(RETURNS).flatMap(([how, comeBack]): KitCase[] => [
  {
    title: `puts a job at the front of the wait queue after ${how}, while its group is paused`,
    only: ['groupHolds', 'promotes'],
    async run(bench) {
      await addGroup(bench, ['a', 'b'], 1);
      const job = await bench.take();
      await pause(bench);
      await comeBack(bench, job);
      assert.deepEqual(await bench.claimIds(), []);
      await bench.assertStates({ a: 'group', b: 'group' });
      assert.equal((await status(bench))?.slots, 0);
      await resume(bench);
      await assertOrder(bench, ['a', 'b']);
    },
  },
  {
    title: `counts the start after ${how} toward the rate`,
    only: ['groupHolds', 'promotes'],
    async run(bench) {
      await addGroup(bench, ['a', 'b'], 1, { jobs: 2, perMs: HOUR_MS });
      await comeBack(bench, await bench.take());
      await assertOrder(bench, ['a']);
      assert.deepEqual(await bench.claimIds(), []);
      await assertHeld(bench, 'rate', HOUR_MS / 2);
    },
  },
]);

/** The ways in which a group is held for a short time. Each leaves the job `b` waiting. */
const SHORT_HOLDS: Readonly<Record<string, (bench: Workbench, forMs: number) => Promise<unknown>>> = {
  'a rate': async (bench, perMs) => {
    await addGroup(bench, ['a', 'b'], 1, { jobs: 1, perMs });
    await assertOrder(bench, ['a']);
  },
  'a pause': async (bench, forMs) => {
    await addGroup(bench, ['a', 'b'], 1);
    await pause(bench, forMs);
    await assertOrder(bench, ['a']);
  },
  'a release with holdGroup': async (bench, inMs) => {
    await addGroup(bench, ['b'], 1);
    await bench.adapter.release(await bench.take(), { inMs, holdGroup: true });
  },
};

const shortHolds = Object.entries(SHORT_HOLDS).flatMap(([how, hold]): KitCase[] => [
  {
    title: `delivers to a waiting claim when the time of ${how} has passed, and not before`,
    only: ['groupHolds'],
    async run(bench) {
      const other = bench.capabilities.shared ? await bench.second() : bench.adapter;
      await hold(bench, bench.ms(300));
      const [job] = await bench.during(bench.claim({ waitMs: HOUR_MS }, other), bench.ms(300), 'a claim after the hold');
      assert.equal(job?.id, 'b');
      assert.ok(job.startedAt! >= job.createdAt + bench.ms(300) - 1, 'the job is not delivered while its group is held');
    },
  },
  {
    title: `admits jobs after a crash, once the time of ${how} has passed`,
    only: ['groupHolds', 'persistent'],
    async run(bench) {
      await hold(bench, bench.ms(200));
      await bench.crash();
      await bench.advance(bench.ms(200) + 20);
      assert.deepEqual(await bench.claimIds(), ['b']);
    },
  },
]);

export const groupHolds: KitChapter = {
  title: 'rates, holds and pauses of groups (R36)',
  cases: [
    {
      title: 'admits exactly `jobs` jobs at once, even if the interval is not a whole number',
      only: ['groupHolds'],
      async run(bench) {
        for (const jobs of [1, 2, 7, 11, 13]) {
          const [queue, group] = [`q${jobs}`, { key: KEY, limit: 100, rate: { jobs, perMs: HOUR_MS } }];
          const ids = await bench.addAll(jobs + 2, () => ({ queue, group }));
          assert.deepEqual(await bench.claimIds({ queue }), ids.slice(0, jobs));
          assert.deepEqual((await bench.get(ids[0]!)).group, group);
          await bench.assertStates({ [ids[jobs]!]: 'group' });
        }
      },
    },
    {
      title: 'admits one job per interval after a burst, also if the group was paused in between',
      only: ['groupHolds'],
      async run(bench) {
        const intervalMs = bench.ms(150);
        const ids = await bench.addAll(7, () => ({ group: { key: KEY, limit: 100, rate: { jobs: 4, perMs: 4 * intervalMs } } }));
        const started = await bench.claim({ limit: 100 });
        await pause(bench, intervalMs + 10);
        while (started.length < ids.length)
          started.push(...(await bench.during(bench.claim({ limit: 100, waitMs: HOUR_MS }), 2 * intervalMs, 'the next admission')));
        started.forEach(({ id, startedAt, createdAt }, i) => {
          assert.equal(id, ids[i]);
          assert.ok(startedAt! - createdAt >= (i - 3) * intervalMs - 1, `job ${i + 1} started after only ${startedAt! - createdAt} ms`);
        });
      },
    },
    {
      title: 'remembers a rate while the group has no jobs, and applies it to jobs without a rate',
      only: ['groupHolds'],
      async run(bench) {
        await addGroup(bench, ['gone'], 5, HOURLY);
        await assertOrder(bench, ['gone']);
        await bench.adapter.forget('gone');
        await bench.adapter.prune({ keepFinished: 0, keepFinishedMs: 0, keepDeadMs: 0 });
        await addGroup(bench, ['a', 'b'], 5);
        await bench.addAll(2, (i) => ({ queue: ['default', 'other'][i], group: { key: ['other', KEY][i]!, limit: 1, rate: HOURLY } }));
        assert.equal((await bench.claimIds()).length, 1, 'another group is not held');
        await bench.take('other');
        await assertHeld(bench, 'rate', HOUR_MS);
        await resume(bench);
        assert.deepEqual(await bench.claimIds(), ['a', 'b'], 'a job without a rate does not move the time');
      },
    },
    {
      title: 'shares one rate between clients that enqueue and claim at the same time',
      only: ['groupHolds', 'shared'],
      async run(bench) {
        const adapters = [bench.adapter, await bench.second()];
        const job = bench.newJob({ group: { key: KEY, limit: 100, rate: { jobs: 5, perMs: HOUR_MS } } });
        const work = (i: number) => adapters[i % 2]!.enqueue([job]).then(() => bench.claim({}, adapters[i % 2]));
        await Promise.all(Array.from({ length: 16 }, (_, i) => work(i)));
        await bench.claimIds();
        assert.deepEqual([(await status(bench))?.slots, (await status(bench))?.waiting], [5, 11]);
      },
    },
    ...returns,
    ...shortHolds,
    {
      title: 'lets the jobs that have a slot start during a pause, and wakes a waiting claim when the group is resumed',
      only: ['groupHolds'],
      async run(bench) {
        await resume(bench);
        await addGroup(bench, ['a', 'b'], 1);
        await pause(bench);
        await assertOrder(bench, ['a']);
        const waiting = bench.claim({ waitMs: HOUR_MS }, bench.capabilities.shared ? await bench.second() : bench.adapter);
        await pending(waiting, 'the group is paused');
        await resume(bench);
        assert.equal((await within(waiting, 'a claim after the group was resumed'))[0]?.id, 'b');
      },
    },
    {
      title: 'wakes a claim that was already waiting when the hold started',
      only: ['groupHolds'],
      async run(bench) {
        await addGroup(bench, ['a'], 1);
        const job = await bench.take();
        const waiting = bench.claim({ waitMs: HOUR_MS }, bench.capabilities.shared ? await bench.second() : bench.adapter);
        await pending(waiting, 'nothing is ready');
        await bench.adapter.release(job, { inMs: bench.ms(100), holdGroup: true });
        assert.equal((await bench.during(waiting, bench.ms(100), 'a claim after the hold'))[0]?.id, 'a');
      },
    },
    {
      title: 'does not hold a group for a worker whose job has been claimed again (R3)',
      only: ['groupHolds'],
      async run(bench) {
        await addGroup(bench, ['a', 'b'], 1);
        const late = await bench.take();
        await bench.adapter.requeue(late, 'hung');
        const current = await bench.take();
        await rejects(bench.adapter.release(late, { inMs: HOUR_MS, holdGroup: true }), 'lease_lost');
        await bench.adapter.ack(current);
        await bench.assertStates({ b: 'ready' });
      },
    },
    {
      title: 'holds the group of a job that is released with holdGroup, and puts the job at the front of its priority',
      only: ['groupHolds'],
      async run(bench) {
        await addGroup(bench, ['a', 'b'], 1);
        const job = await bench.take();
        await addGroup(bench, ['urgent'], 1, undefined, { priority: 9 });
        await bench.advance(20);
        await bench.adapter.release(job, { inMs: HOUR_MS, holdGroup: true });
        if (bench.capabilities.refunds) assert.equal((await bench.get('a')).runAt, job.runAt, 'the job has been due all along (R39)');
        const hold = (await status(bench))?.hold;
        await bench.advance(20);
        await bench.adapter.release(job, { inMs: HOUR_MS, holdGroup: true });
        assert.deepEqual((await status(bench))?.hold, hold, 'a repeat changes nothing (R4)');
        await rejects(bench.adapter.release({ id: 'b', epoch: job.epoch }, { inMs: 9 * HOUR_MS, holdGroup: true }), 'lease_lost');
        await assertHeld(bench, 'rate_limited', HOUR_MS);
        const { waitsFor, attempts, releases } = await bench.get('a');
        assert.deepEqual([waitsFor, attempts, releases], ['group', 0, 1]);
        await resume(bench);
        await assertOrder(bench, ['urgent', 'a', 'b']);
      },
    },
    {
      title: 'only delays a job without a group that is released with holdGroup, and cancels one that was asked to stop',
      only: ['groupHolds'],
      async run(bench) {
        await bench.add({ id: 'alone' });
        await addGroup(bench, ['a'], 1);
        const jobs = await bench.claim({ limit: 2 });
        await bench.adapter.cancel('a');
        for (const job of jobs) await bench.adapter.release(job, { inMs: HOUR_MS, holdGroup: true });
        await bench.assertStates({ alone: 'delayed', a: 'cancelled' });
      },
    },
    {
      title: 'moves the time and its reason forward, but never back',
      only: ['groupHolds'],
      async run(bench) {
        await addGroup(bench, ['a', 'b', 'c'], 2, { jobs: 2, perMs: 2 * HOUR_MS });
        const [a, b] = await bench.claim({ limit: 2 });
        await pause(bench, 1);
        await assertHeld(bench, 'rate', HOUR_MS);
        await bench.adapter.release(b!, { inMs: 2 * HOUR_MS, holdGroup: true });
        await assertHeld(bench, 'rate_limited', 2 * HOUR_MS);
        await pause(bench, 3 * HOUR_MS);
        await bench.adapter.release(a!, { inMs: 1, holdGroup: true });
        await bench.advance(20);
        assert.deepEqual(await bench.claimIds(), []);
        await assertHeld(bench, 'paused', 3 * HOUR_MS);
        await resume(bench);
        assert.deepEqual(await bench.claimIds(), ['a', 'b']);
      },
    },
    {
      title: 'lets no job into a paused group, whatever an operator does with it',
      only: ['groupHolds', 'promotes', 'edits'],
      async run(bench) {
        await addGroup(bench, ['dead'], 9);
        await bench.fail(await bench.take());
        await pause(bench);
        await addGroup(bench, ['cancelled', 'deleted', 'a', 'raised'], 9);
        await addGroup(bench, ['promoted', 'moved'], 9, undefined, { delayMs: HOUR_MS });
        await bench.adapter.cancel('cancelled');
        await bench.adapter.deleteJob('deleted');
        await bench.adapter.promote('a');
        await bench.adapter.promote('promoted');
        await bench.adapter.updateJob('moved', { runAt: 1 });
        await bench.adapter.updateJob('raised', { priority: 9 });
        for (const id of ['dead', 'cancelled']) await bench.adapter.redrive(id);
        assert.deepEqual(await bench.claimIds(), []);
        await resume(bench);
        assert.deepEqual(await bench.claimIds(), ['raised', 'a', 'promoted', 'moved', 'dead', 'cancelled']);
      },
    },
    {
      title: 'keeps a pause when the last job of the group is removed',
      only: ['groupHolds', 'retention'],
      async run(bench) {
        await addGroup(bench, ['removed'], 1, undefined, { removeOnDone: true });
        await pause(bench, HOUR_MS);
        await assertOrder(bench, ['removed']);
        await addGroup(bench, ['a'], 1);
        await bench.assertStates({ a: 'group' });
      },
    },
    {
      title: 'makes a woken parent wait for its paused group',
      only: ['groupHolds', 'children'],
      async run(bench) {
        await addGroup(bench, ['a'], 1);
        const lease = await bench.take();
        await bench.adapter.enqueue([bench.newJob({ parent: 'a' })], { lease });
        await bench.adapter.release(lease, { forChildren: true });
        await pause(bench);
        await bench.adapter.ack(await bench.take());
        assert.deepEqual(await bench.claimIds(), []);
        await bench.assertStates({ a: 'group' });
      },
    },
    {
      title: 'makes a job whose lease expired wait for its held group',
      only: ['groupHolds', 'shared'],
      async run(bench) {
        await addGroup(bench, ['a', 'b'], 1, HOURLY);
        await bench.claim({ leaseMs: 1 });
        await bench.advance(20);
        assert.equal(await bench.adapter.reap(10), 1);
        await bench.assertStates({ a: 'group', b: 'group' });
        await resume(bench);
        assert.deepEqual(await bench.claimIds(), ['a']);
      },
    },
    {
      title: 'keeps rates, holds, pauses and the order of the wait queue across restarts',
      only: ['groupHolds', 'persistent'],
      async run(bench) {
        await addGroup(bench, ['a', 'b'], 1);
        await bench.adapter.release(await bench.take(), { inMs: HOUR_MS, holdGroup: true });
        await bench.addAll(2, (i) => ({ id: `rated${i}`, group: { key: 'rated', limit: 5, rate: HOURLY } }));
        await bench.adapter.pauseGroup('default', 'empty');
        const before = await bench.adapter.groups('default');
        for (const restart of ['crash', 'reopen'] as const) {
          await bench[restart]();
          assert.deepEqual(await bench.adapter.groups('default'), before, `after a ${restart}`);
        }
        assert.deepEqual((await bench.get('rated1')).group?.rate, HOURLY);
        await resume(bench);
        await bench.crash();
        await assertOrder(bench, ['rated0', 'a', 'b']);
      },
    },
    {
      title: 'counts a held group as pending only if a slot is free and its time is near (R35)',
      only: ['groupHolds'],
      async run(bench) {
        await addGroup(bench, ['a', 'b', 'c'], 1, HOURLY);
        const job = await bench.take();
        assert.deepEqual((await bench.adapter.pendingJobs(2 * HOUR_MS)).queues, [{ queue: 'default', active: 1, waiting: 0 }]);
        await bench.adapter.ack(job);
        assert.deepEqual(await bench.claimIds(), []);
        assert.deepEqual((await bench.adapter.pendingJobs(HOUR_MS / 2)).queues, []);
        const [count] = (await bench.adapter.pendingJobs(2 * HOUR_MS)).queues;
        assert.ok(count !== undefined && count.waiting >= 1, 'the group counts as a waiting job');
      },
    },
    {
      title: 'reports the limit of the first waiting job of a group, if it reports one',
      only: ['groupHolds'],
      async run(bench) {
        await pause(bench, HOUR_MS);
        assert.equal((await status(bench))?.nextLimit, undefined);
        await bench.add({ group: { key: KEY, limit: 2 }, priority: 1 });
        for (const limit of [3, 4]) await bench.add({ group: { key: KEY, limit }, priority: 8 });
        assert.equal((await status(bench))?.nextLimit ?? 3, 3);
      },
    },
    {
      title: 'lists the groups that have waiting jobs or are paused, largest first',
      only: ['groupHolds'],
      async run(bench) {
        const sizes = { b: 3, 'é\0:{x}': 4, a: 3, running: 1 };
        for (const [key, size] of Object.entries(sizes)) await bench.addAll(size, () => ({ group: { key, limit: 1 } }));
        await bench.add({ group: { key: 'rated', limit: 1, rate: HOURLY } });
        await bench.addAll(9, () => ({ queue: 'other', group: { key: 'a', limit: 1 } }));
        await pause(bench, HOUR_MS);
        const { groups, isPartial } = await bench.adapter.groups('default');
        const rows = groups.map(({ key, waiting, slots, hold }) => `${key} ${waiting} ${slots} ${hold === null ? null : hold.reason}`);
        assert.deepEqual([rows, isPartial], [['é\0:{x} 3 1 null', 'a 2 1 null', 'b 2 1 null', 'acme 0 0 paused'], false]);
        const head = (await bench.all({ queue: 'default', state: 'delayed' })).find(({ group }) => group?.key === 'a');
        assert.deepEqual([groups[1]!.oldestAt, groups[3]!.oldestAt], [head!.runAt, null]);
        assert.deepEqual((await bench.adapter.groups('default', { limit: 2 })).groups, groups.slice(0, 2));
        assert.deepEqual((await bench.adapter.groups('default', { limit: 2, pausedFirst: true })).groups, [groups[3], groups[0]]);
        for (const group of groups) assert.deepEqual((await bench.adapter.groups('default', { key: group.key })).groups, [group]);
        await resume(bench);
        await bench.adapter.pauseGroup('default', 'expired', { forMs: 1 });
        await bench.advance(20);
        assert.deepEqual((await bench.adapter.groups('default')).groups, groups.slice(0, 3));
        assert.deepEqual((await bench.adapter.groups('default', { key: 'missing' })).groups, []);
      },
    },
    {
      title: 'rejects invalid arguments by name, and so does a storage without group holds',
      async run(bench) {
        const { adapter } = bench;
        await bench.add();
        const job = await bench.take();
        const add = (rate: unknown) => bench.add({ group: { key: KEY, limit: 1, rate: rate as GroupRate } });
        for (const rate of [null, 5]) await rejectsField(add(rate), 'group.rate');
        for (const jobs of [undefined, 0, 1.5, LIMITS.rateJobs + 1]) await rejectsField(add({ jobs, perMs: 1 }), 'group.rate.jobs');
        for (const perMs of [undefined, 0, LIMITS.groupRatePerMs + 1]) await rejectsField(add({ jobs: 1, perMs }), 'group.rate.perMs');
        await rejectsField(adapter.release(job, { holdGroup: 1 as never }), 'holdGroup');
        await rejectsField(adapter.pauseGroup('a b', KEY), 'queue');
        await rejectsField(adapter.resumeGroup('default', ''), 'key');
        await rejectsField(pause(bench, 0), 'forMs');
        await rejectsField(adapter.groups('default', { limit: LIMITS.groups + 1 }), 'limit');
        if (!bench.capabilities.groupHolds) {
          await rejectsField(add(HOURLY), bench.capabilities.groups ? 'group.rate' : 'group');
          await rejectsField(adapter.release(job, { inMs: 1, holdGroup: true }), 'holdGroup');
          for (const call of [pause, resume]) await rejectsField(call(bench), 'key');
          await rejectsField(adapter.groups('default'), 'queue');
        }
        assert.deepEqual(await bench.all(), [job]);
      },
    },
  ],
};
