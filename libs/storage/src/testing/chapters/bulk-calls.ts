import { CLEAN_UP_VALUE } from '../../shared-rules/saved-values.js';
import type { JobRecord, JobsChange, ListQuery, OrchdError } from '../../contract/index.js';
import assert from '../assert.js';
import { rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;
const OUTLINE = [
  ...(['id', 'queue', 'type', 'state', 'createdAt', 'runAt', 'startedAt', 'finishedAt', 'starts', 'releases'] as const),
  ...(['emptied', 'cancelRequested', 'cleanUp', 'waitsFor', 'group', 'lendsSlot', 'parent'] as const),
];

/** Resolves with the outcomes, in which each error is replaced by its code. */
async function change(bench: Workbench, ids: readonly string[], how: JobsChange): Promise<(boolean | string)[]> {
  return (await bench.adapter.changeJobs(ids, how)).map((outcome) =>
    typeof outcome === 'boolean' ? outcome : (outcome as OrchdError).code,
  );
}

async function addDead(bench: Workbench, message = 'no'): Promise<string> {
  const id = await bench.add();
  await bench.adapter.nack(await bench.take(), { code: 'failed', message }, { dead: true });
  return id;
}

async function assertOutlines(bench: Workbench, query: ListQuery = {}): Promise<void> {
  const outlineOf = (job: JobRecord): unknown[] => [...OUTLINE.map((field) => job[field]), job.releases > 0 && job.epoch];
  const errorOf = ({ error }: JobRecord): unknown => error && [error.code, error.message, error.at];
  const whole = await bench.all(query);
  assert.ok(whole.length > 0, 'the list has jobs');
  assert.deepEqual((await bench.all({ ...query, outline: 'plain' })).map(outlineOf), whole.map(outlineOf));
  assert.deepEqual((await bench.all({ ...query, outline: 'withError' })).map(errorOf), whole.map(errorOf));
}

export const bulkCalls: KitChapter = {
  title: 'the calls of a bulk action',
  cases: [
    {
      title: 'reports for each id what the call on that job alone would have reported',
      async run(bench) {
        const dead = await addDead(bench);
        const [active, ready] = await bench.addAll(2);
        await bench.take();
        const ids = [dead, 'missing', active!, ready!];
        assert.deepEqual(await change(bench, ids, { method: 'cancel' }), ['already_finished', 'not_found', true, true]);
        assert.deepEqual(await change(bench, ids.slice(0, 3), { method: 'redrive' }), [true, 'not_found', 'not_dead']);
        await bench.assertStates({ [dead]: 'ready', [active!]: 'active', [ready!]: 'cancelled' });
        assert.deepEqual(await change(bench, ids, { method: 'deleteJob', states: ['cancelled'] }), [false, false, false, true]);
        assert.deepEqual(await change(bench, ids, { method: 'deleteJob' }), [true, false, 'not_finished', false]);
        assert.deepEqual(await change(bench, [], { method: 'cancel' }), []);
      },
    },
    {
      title: 'changes only the jobs that are in the given states',
      only: ['checksStates'],
      async run(bench) {
        const dead = await addDead(bench);
        const ids = await bench.addAll(2);
        await bench.take();
        assert.deepEqual(await change(bench, ids, { method: 'cancel', states: ['ready'] }), ['conflict', true]);
        assert.deepEqual(await change(bench, [dead], { method: 'redrive', states: ['cancelled'] }), ['conflict']);
      },
    },
    {
      title: 'promotes many jobs in the order of the list',
      only: ['promotes'],
      async run(bench) {
        const ids = await bench.addAll(300, () => ({ delayMs: HOUR_MS }));
        assert.deepEqual(await change(bench, ids, { method: 'promote' }), Array(300).fill(true));
        assert.deepEqual(await bench.claimIds({ limit: 300 }), ids);
      },
    },
    {
      title: 'changes no job if an argument is invalid',
      async run(bench) {
        const id = await bench.add();
        await rejectsField(bench.adapter.changeJobs([id, ''], { method: 'cancel' }), 'id');
        await rejectsField(bench.adapter.changeJobs([id], { method: 'forget' as never }), 'method');
        await rejectsField(bench.adapter.changeJobs(Array<string>(1001).fill(id), { method: 'cancel' }), 'ids.length');
        await bench.assertStates({ [id]: 'ready' });
      },
    },
    {
      title: 'keeps the state, the times and the error of a job in its outline',
      async run(bench) {
        for (const message of ['', 'two\nlines', 'ü'.repeat(100), 'long '.repeat(100).trim()]) await addDead(bench, message);
        await bench.addAll(3);
        await bench.adapter.release(await bench.take(), { inMs: HOUR_MS });
        await bench.adapter.cancel((await bench.take()).id);
        await bench.adapter.ack(await bench.take());
        await bench.add({ delayMs: HOUR_MS });
        await bench.add({ queue: 'q'.repeat(60), type: 't'.repeat(60) });
        await bench.add();
        await assertOutlines(bench);
      },
    },
    {
      title: "keeps a job's group, parent, clean-up and removal in its outline, and still applies filters",
      only: ['groups', 'children', 'cleanUps', 'retention', 'meta'],
      async run(bench) {
        await bench.add({ dedupeKey: 'kept', removeOnDead: true });
        await bench.adapter.nack(await bench.take(), { code: 'failed', message: 'no' }, { dead: true });
        await bench.add();
        const parent = await bench.take();
        await bench.adapter.enqueue([bench.newJob({ parent: parent.id })], { lease: parent });
        await bench.adapter.save(parent, CLEAN_UP_VALUE, '');
        await bench.adapter.cancel(parent.id);
        await bench.addAll(2, () => ({ group: { key: 'acme', limit: 1 } }));
        await bench.add({ meta: { tenant: 'acme' } });
        for (const query of [{}, { group: 'acme' }, { meta: { tenant: 'acme' } }]) await assertOutlines(bench, query);
      },
    },
  ],
};
