import type { JobRecord, NewJob } from '../../contract/index.js';
import { MAX_LEADING_STARTS } from '../../shared-rules/ranks.js';
import assert from '../assert.js';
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

const ONLY = ['ranks', 'signals', 'children', 'groups', 'groupHolds', 'promotes', 'edits'] as const;
const group = { key: 'acme', limit: 2 };

/** Each line prepares the queue, so that it delivers one job at a time, and returns the fields of a job that joins it. */
const LINES: Readonly<Record<string, (bench: Workbench) => Promise<Partial<NewJob>>>> = {
  'a queue': () => Promise.resolve({}),
  async 'a wait queue'(bench) {
    // The other slot stays taken, and a limit of 1 keeps it through the delay.
    await bench.add({ id: 'holder', group: { ...group, limit: 1 } });
    await bench.adapter.release(await bench.take(), { inMs: HOUR_MS });
    return { group };
  },
};

/** Each of these releases a job, and returns a function that lets the job continue. */
const WAITS: Readonly<Record<string, (bench: Workbench, job: JobRecord) => Promise<() => Promise<unknown>>>> = {
  'a signal': (bench, job) => awaitSignal(bench, job).then(() => () => sendSignal(bench, job.id)),
  'a promotion from a wait': (bench, job) => awaitSignal(bench, job).then(() => () => bench.adapter.promote(job.id)),
  'an update that stops its wait': (bench, job) => awaitSignal(bench, job).then(() => () => bench.adapter.updateJob(job.id, { runAt: 1 })),
  async 'its children'(bench, job) {
    await addChildren(bench, job, ['child'], { queue: 'children' });
    await awaitChildren(bench, job);
    return async () => bench.adapter.ack(await bench.take('children'));
  },
};

/** Delivers the only ready job until it has been started this often. */
async function startOften(bench: Workbench, starts: number): Promise<JobRecord> {
  for (let start = 1; start < starts; start++) await bench.adapter.release(await bench.take());
  return bench.take();
}

const inEachLine = Object.entries(LINES).flatMap(([line, prepare]): KitCase[] => [
  ...Object.entries(WAITS).map(([how, wait]): KitCase => ({
    title: `lets a job pass the others in ${line} after ${how}, also across a restart`,
    only: ONLY,
    async run(bench) {
      await addEach(bench, ['first', 'running', 'a', 'b'], await prepare(bench));
      const letContinue = await wait(bench, await takeNext(bench, 'first'));
      const running = await takeNext(bench, 'running');
      await letContinue();
      await bench.adapter.ack(running);
      await restartIfPersistent(bench);
      assert.deepEqual(await drain(bench), ['first', 'a', 'b']);
    },
  })),
  {
    title: `orders ${line} by rank, and each rank by arrival, also across a restart`,
    only: ONLY,
    async run(bench) {
      const fields = await prepare(bench);
      await addEach(bench, ['one', 'two', 'import', 'new'], fields);
      for (const id of ['one', 'two']) await awaitSignal(bench, await takeNext(bench, id));
      const parent = await takeNext(bench, 'import');
      await addChildren(bench, parent, ['z-document', 'y-document', 'x-document'], fields);
      await awaitChildren(bench, parent);
      const document = await takeNext(bench, 'z-document');
      await addChildren(bench, document, ['z-page', 'y-page'], fields);
      for (const id of ['two', 'one']) await sendSignal(bench, id);
      await bench.adapter.ack(document);
      await restartIfPersistent(bench);
      assert.deepEqual(await drain(bench), ['two', 'one', 'z-page', 'y-page', 'y-document', 'x-document', 'import', 'new']);
    },
  },
  {
    title: `gives no rank in ${line} to a descendant below a grandchild, also across a restart`,
    only: ONLY,
    async run(bench) {
      const fields = await prepare(bench);
      await addEach(bench, ['root', 'new'], fields);
      await continueAsChildren(bench, ['root', 'child', 'grandchild', 'deeper'], fields);
      await restartIfPersistent(bench);
      assert.deepEqual(await drain(bench), ['new', 'deeper']);
    },
  },
  {
    title: `gives no rank in ${line} to a child whose grandparent has been deleted, even if another job has its id`,
    only: ONLY,
    async run(bench) {
      const fields = await prepare(bench);
      await addEach(bench, ['root', 'new'], fields);
      await continueAsChildren(bench, ['root', 'child'], fields);
      const child = await takeNext(bench, 'child');
      await bench.adapter.deleteJob('root');
      await addChildren(bench, child, ['first'], fields);
      await bench.advance(5);
      await bench.add({ id: 'root', queue: 'other' });
      await addChildren(bench, child, ['second'], fields);
      await bench.adapter.ack(child);
      assert.deepEqual(await drain(bench), ['new', 'first', 'second']);
    },
  },
  {
    title: `lets no rank pass a higher priority in ${line}, and drops the rank if the priority changes`,
    only: ONLY,
    async run(bench) {
      const fields = await prepare(bench);
      await addEach(bench, ['parent', 'new'], fields);
      const parent = await takeNext(bench, 'parent');
      await bench.add({ ...fields, id: 'urgent', priority: 6 });
      await addChildren(bench, parent, ['child', 'raised'], fields);
      await bench.adapter.updateJob('raised', { priority: 6 });
      await bench.adapter.updateJob('child', { payload: '1' });
      await bench.adapter.ack(parent);
      assert.deepEqual(await drain(bench), ['urgent', 'raised', 'child', 'new']);
    },
  },
  {
    title: `gives no rank in ${line} to a delayed child, a retried child, or a job after a sleep`,
    only: ONLY,
    async run(bench) {
      const fields = await prepare(bench);
      await addEach(bench, ['sleeper', 'parent', 'new'], fields);
      await bench.adapter.release(await takeNext(bench, 'sleeper'), { inMs: HOUR_MS });
      const parent = await takeNext(bench, 'parent');
      await addChildren(bench, parent, ['delayed'], { ...fields, delayMs: HOUR_MS });
      await addChildren(bench, parent, ['retried'], fields);
      await bench.adapter.cancel('retried');
      await bench.adapter.redrive('retried');
      for (const id of ['delayed', 'sleeper']) await bench.adapter.promote(id);
      await bench.adapter.ack(parent);
      assert.deepEqual(await drain(bench), ['new', 'retried', 'delayed', 'sleeper']);
    },
  },
  ...[MAX_LEADING_STARTS, MAX_LEADING_STARTS + 1].map((starts): KitCase => ({
    title: `gives ${starts > MAX_LEADING_STARTS ? 'no' : 'a'} rank in ${line} to a job and its children after ${starts} starts`,
    only: ONLY,
    async run(bench) {
      const fields = await prepare(bench);
      await bench.add({ ...fields, id: 'loop' });
      const loop = await startOften(bench, starts);
      await addEach(bench, ['a', 'b'], fields);
      await addChildren(bench, loop, ['child'], fields);
      await sendSignal(bench, 'loop');
      await awaitSignal(bench, loop);
      assert.deepEqual(await drain(bench), starts > MAX_LEADING_STARTS ? ['a', 'b', 'child', 'loop'] : ['loop', 'child', 'a', 'b']);
    },
  })),
]);

export const ranks: KitChapter = {
  title: 'ranks (R10)',
  cases: [
    ...inEachLine,
    {
      title: 'lets a job go first after its wait has timed out',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['first', 'a']);
        await awaitSignal(bench, await bench.take(), 5);
        await bench.advance(20);
        await bench.adapter.readyDueJobs();
        assert.deepEqual(await drain(bench), ['first', 'a']);
      },
    },
    {
      title: 'gives no rank to a child in another line, or to one whose parent is in the same batch',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['x', 'y', 'z'], { group, queue: 'other' });
        await bench.add({ id: 'parent', queue: 'other', priority: 9 });
        const parent = await bench.take('other');
        await bench.add({ id: 'new' });
        await addChildren(bench, parent, ['in-queue']);
        await addChildren(bench, parent, ['in-group'], { group, queue: 'other' });
        await bench.adapter.enqueue([bench.newJob({ id: 'head', forChildren: true }), bench.newJob({ id: 'in-batch', parent: 'head' })]);
        assert.deepEqual(await bench.claimIds(), ['new', 'in-queue', 'in-batch']);
        await bench.adapter.cancel('x');
        await bench.assertStates({ z: 'ready', 'in-group': 'group' });
      },
    },
    {
      title: 'lets a child without a group share the line of a parent that has one, but lets no group pass another',
      only: ONLY,
      async run(bench) {
        await bench.add({ id: 'parent', group });
        await bench.add({ id: 'tenant', group: { key: 'other', limit: 2 } });
        const parent = await takeNext(bench, 'parent');
        await addChildren(bench, parent, ['grouped'], { group });
        await addChildren(bench, parent, ['plain']);
        assert.deepEqual(await bench.claimIds(), ['plain', 'tenant', 'grouped']);
      },
    },
    {
      title: 'keeps the order of arrival in a group with a limit of 1',
      only: ONLY,
      async run(bench) {
        const fields = { group: { ...group, limit: 1 } };
        await addEach(bench, ['parent', 'second'], fields);
        const parent = await bench.take();
        await addChildren(bench, parent, ['child'], fields);
        await bench.add({ ...fields, id: 'last' });
        await awaitChildren(bench, parent);
        assert.deepEqual(await drain(bench), ['second', 'child', 'last', 'parent']);
      },
    },
    {
      title: 'applies to a claim for some types',
      only: [...ONLY, 'types'],
      async run(bench) {
        await addEach(bench, ['parent', 'new']);
        const parent = await bench.take();
        await addChildren(bench, parent, ['other'], { type: 'other' });
        await addChildren(bench, parent, ['child']);
        assert.deepEqual([await bench.claimIds({ types: ['kit'] }), await bench.claimIds()], [['child', 'new'], ['other']]);
      },
    },
    {
      title: 'does not hide the age of the jobs that were passed',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['parent', 'old', 'parked'], { group });
        const parent = await bench.take();
        await bench.advance(20);
        await addChildren(bench, parent, ['plain']);
        await addChildren(bench, parent, ['grouped'], { group });
        const { runAt } = await bench.get('old');
        const [backlog] = await bench.adapter.backlog();
        assert.ok(backlog?.ready === 2 && backlog.oldestAt < runAt + 10, 'the backlog has the age of the oldest ready job');
        const [status] = (await bench.adapter.groups('default')).groups;
        assert.ok(status?.waiting === 2 && status.oldestAt! < runAt + 10, 'the group has the age of the oldest parked job');
      },
    },
  ],
};
