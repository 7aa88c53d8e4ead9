import type { JobRecord, Lease, NewJob, ReleaseOptions } from '../../contract/index.js';
import { CLEAN_UP_VALUE } from '../../shared-rules/saved-values.js';
import assert from '../assert.js';
import { rejects, rejectsField, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';
import { Listener } from './events.js';
import { importJobs, movedJob } from './moving.js';

const HOUR_MS = 3_600_000;
const FAILURE = { code: 'failed', message: 'it failed' } as const;
const GROUP = { key: 'acme', limit: 1 };
const WAITS: readonly ReleaseOptions[] = [{ inMs: HOUR_MS }, { forChildren: true }, { forSignal: { name: 'go', seen: 0 } }];

const phase = ({ state, waitsFor, cleanUp }: JobRecord): string => `${waitsFor ?? state} ${cleanUp ?? 'none'}`;
const extend = async (bench: Workbench, lease: Lease): Promise<unknown> => (await bench.adapter.extend([{ lease }], HOUR_MS))[0];

/** Returns an active job that has asked for a clean-up. */
async function armed(bench: Workbench, overrides: Partial<NewJob> = {}): Promise<JobRecord> {
  await bench.add(overrides);
  const job = await bench.take();
  await bench.adapter.save(job, CLEAN_UP_VALUE, '');
  return job;
}

/** Returns the first delivery of a clean-up. */
async function cleaning(bench: Workbench, overrides: Partial<NewJob> = {}): Promise<JobRecord> {
  const job = await armed(bench, overrides);
  await bench.adapter.release(job);
  await bench.adapter.cancel(job.id);
  return bench.take();
}

async function addChild(bench: Workbench, lease: Lease): Promise<void> {
  await bench.adapter.enqueue([bench.newJob({ queue: 'children', parent: lease.id })], { lease });
}

export const cleanUps: KitChapter = {
  title: 'the clean-up of a cancelled job (R41)',
  cases: [
    {
      title: 'follows the running delivery, and its ack cancels the job without a result',
      only: ['cleanUps'],
      async run(bench) {
        const job = await armed(bench);
        assert.equal(await extend(bench, job), 'held');
        for (const _ of ['first', 'repeat']) assert.equal(phase(await bench.adapter.cancel(job.id)), 'active requested');
        assert.equal(await extend(bench, job), 'cancel_requested');
        await bench.adapter.save(job, 'charge', '1');
        await bench.adapter.release(job);
        const next = await bench.take();
        assert.deepEqual([phase(next), await extend(bench, next)], ['active started', 'held']);
        assert.equal(phase(await bench.adapter.cancel(job.id)), 'active started');
        for (const _ of ['first', 'repeat']) await bench.adapter.ack(next, 'ignored');
        assert.deepEqual((await bench.all({ brief: true })).map(phase), ['cancelled done']);
        await rejects(bench.adapter.cancel(job.id, { force: true }), 'already_finished');
        await rejects(bench.adapter.redrive(job.id), bench.capabilities.edits ? 'conflict' : 'not_dead');
      },
    },
    {
      title: 'is due at once, however the cancelled delivery is settled',
      only: ['cleanUps', 'children', 'signals', 'groupHolds', 'retention'],
      async run(bench) {
        const { adapter } = bench;
        const settles: ((lease: Lease) => Promise<void>)[] = [
          (lease) => rejects(adapter.ack(lease, 'result'), 'lease_lost'),
          (lease) => rejects(adapter.ack(lease, 'result', { remove: true }), 'lease_lost'),
          (lease) => adapter.nack(lease, FAILURE, { retryInMs: HOUR_MS }),
          (lease) => adapter.nack(lease, FAILURE, { dead: true }, { remove: true }),
          ...[...WAITS, { inMs: HOUR_MS, holdGroup: true }].map((options) => (lease: Lease) => adapter.release(lease, options)),
        ];
        for (const settle of settles) {
          for (const group of [undefined, GROUP]) {
            const job = await armed(bench, { group, maxAttempts: 1 });
            await addChild(bench, job);
            await adapter.cancel(job.id);
            for (const _ of ['first', 'repeat']) await settle(job);
            const next = await bench.take();
            assert.deepEqual([phase(next), next.releases, next.error], ['active started', 1, null]);
            await adapter.ack(next);
          }
        }
      },
    },
    {
      title: 'keeps the ack of the cancelled delivery from sending its broadcast',
      only: ['cleanUps'],
      async run(bench) {
        let receive = (_text: string): void => undefined;
        const first = new Promise<string>((resolve) => (receive = resolve));
        const stop = await bench.adapter.onBroadcast('kit', receive);
        const job = await armed(bench);
        await bench.adapter.cancel(job.id);
        await rejects(bench.adapter.ack(job, null, { broadcast: { channel: 'kit', text: 'done' } }), 'lease_lost');
        await bench.adapter.ack(await bench.take(), null, { broadcast: { channel: 'kit', text: 'cleaned up' } });
        assert.equal(await within(first, 'a broadcast arrives'), 'cleaned up');
        stop();
      },
    },
    {
      title: 'stops the wait of a job, but a repeated cancellation does not stop a wait of the clean-up',
      only: ['cleanUps', 'children', 'signals', 'promotes'],
      async run(bench) {
        for (const wait of WAITS) {
          const job = await armed(bench);
          await addChild(bench, job);
          await bench.adapter.release(job, wait);
          const claimed = bench.claim({ waitMs: HOUR_MS });
          assert.equal((await bench.adapter.cancel(job.id)).cleanUp, 'started');
          const [next] = await within(claimed, 'a waiting claim receives the clean-up');
          await bench.adapter.release(next!, wait);
          assert.equal((await bench.adapter.cancel(job.id)).state, 'delayed');
          assert.deepEqual(await bench.claimIds(), []);
          assert.equal(phase(await bench.adapter.promote(job.id)), 'ready started');
          await bench.adapter.ack(await bench.take());
        }
      },
    },
    {
      title: 'waits for a slot, and keeps the unique key and the parent waiting until it has finished',
      only: ['cleanUps', 'groupHolds', 'unique', 'children'],
      async run(bench) {
        const keyed = await cleaning(bench, { unique: { key: 'k' } });
        assert.equal((await bench.adapter.getByKey('kit', 'k'))?.id, keyed.id);
        await bench.adapter.ack(keyed);
        assert.equal(await bench.adapter.getByKey('kit', 'k'), null);

        await bench.addAll(2, (i) => (i === 0 ? { id: 'parent', forChildren: true } : { id: 'child', parent: 'parent', group: GROUP }));
        const child = await bench.take();
        await bench.adapter.save(child, CLEAN_UP_VALUE, '');
        await bench.adapter.release(child, { inMs: HOUR_MS });
        await bench.adapter.pauseGroup('default', GROUP.key);
        await bench.adapter.cancel('child');
        await bench.assertStates({ parent: 'children', child: 'group' });
        await bench.adapter.resumeGroup('default', GROUP.key);
        await bench.adapter.ack(await bench.take(), 'ignored');
        await bench.assertStates({ parent: 'ready', child: 'cancelled' });
        assert.deepEqual(await bench.saved('parent', { of: 'outcomes' }), [{ name: 'child', state: 'cancelled', text: null }]);
      },
    },
    {
      title: 'can die, is never removed, and continues after a retry',
      only: ['cleanUps', 'retention'],
      async run(bench) {
        const job = await armed(bench, { removeOnDone: true, removeOnDead: true, maxRequeues: 0 });
        await bench.adapter.cancel(job.id);
        await bench.adapter.requeue(job, 'hung');
        assert.equal(phase(await bench.get(job.id)), 'dead started');
        await rejects(bench.adapter.cancel(job.id), 'already_finished');
        await bench.adapter.redrive(job.id);
        await bench.adapter.nack(await bench.take(), FAILURE, { dead: true }, { remove: true });
        if (bench.capabilities.persistent) await bench.crash();
        assert.equal(phase(await bench.adapter.redrive(job.id)), 'ready started');
        await bench.adapter.ack(await bench.take(), null, { remove: true });
        assert.equal(phase(await bench.get(job.id)), 'cancelled done');
      },
    },
    {
      title: 'starts after the process of the cancelled delivery is lost',
      only: ['cleanUps', 'persistent'],
      async run(bench) {
        const job = await armed(bench);
        await bench.adapter.cancel(job.id);
        await bench.crash();
        await bench.adapter.extend([{ lease: job }], 1);
        await bench.advance(5);
        await bench.adapter.reap(10);
        const next = await bench.take();
        assert.deepEqual([phase(next), next.requeues], ['active started', 1]);
      },
    },
    {
      title: 'is skipped with force, and by a deletion',
      only: ['cleanUps', 'edits'],
      async run(bench) {
        const { adapter } = bench;
        const [untouched, waiting, deleted] = [await armed(bench), await cleaning(bench), await armed(bench)];
        for (const job of [untouched, waiting, deleted]) await adapter.release(job, { inMs: HOUR_MS });
        assert.equal(phase(await adapter.cancel(untouched.id, { force: true })), 'cancelled none');
        assert.equal(phase(await adapter.cancel(waiting.id, { force: true })), 'cancelled skipped');
        await rejects(adapter.redrive(waiting.id), 'conflict');
        assert.deepEqual([await adapter.deleteJob(deleted.id), await adapter.get(deleted.id)], [true, null]);

        const [requested, started] = [await armed(bench), await cleaning(bench)];
        await adapter.cancel(requested.id);
        for (const job of [requested, started]) {
          assert.equal(phase(await adapter.cancel(job.id, { force: true })), 'active skipped');
          assert.equal(await extend(bench, job), 'cancel_requested');
          await rejects(adapter.ack(job), 'lease_lost');
          assert.equal(phase(await bench.get(job.id)), 'cancelled skipped');
        }
      },
    },
    {
      title: 'emits cancel_requested for the request, and again for force',
      only: ['cleanUps'],
      async run(bench) {
        const listener = new Listener(bench.adapter);
        const [job, last] = [await armed(bench), await armed(bench)];
        for (const force of [false, false, true, true]) await bench.adapter.cancel(job.id, { force });
        await bench.adapter.cancel(last.id);
        await listener.until(3);
        assert.deepEqual(
          listener.told,
          [job, job, last].map(({ id, epoch }) => `${id}@${epoch}`),
        );
      },
    },
    {
      title: 'is not owed by a job that was cancelled before it asked for one',
      only: ['cleanUps'],
      async run(bench) {
        const id = await bench.add();
        const job = await bench.take();
        await bench.adapter.cancel(id);
        await bench.adapter.save(job, CLEAN_UP_VALUE, '');
        assert.equal(await extend(bench, job), 'cancel_requested');
        await bench.adapter.cancel(id);
        await bench.adapter.release(job);
        assert.equal(phase(await bench.get(id)), 'cancelled none');
      },
    },
    {
      title: 'continues after an import, and is owed by an imported job that had asked for one',
      only: ['cleanUps', 'importer'],
      async run(bench) {
        const base = await movedJob(bench, { id: 'armed', saved: [{ name: CLEAN_UP_VALUE, state: null, text: '' }] });
        const job = { ...base, epoch: 1, starts: 1, releases: 1, startedAt: base.createdAt };
        await importJobs(bench, [job, { ...job, id: 'cleaning', cancelRequested: true, cleanUp: 'started' }]);
        await bench.adapter.cancel('armed');
        for (const lease of await bench.claim({ limit: 2 })) await bench.adapter.ack(lease);
        for (const id of ['armed', 'cleaning']) assert.equal(phase(await bench.get(id)), 'cancelled done');
      },
    },
    {
      title: 'starts or continues for a dead job with the option dead, and has all attempts (R42)',
      only: ['cancelsDead'],
      async run(bench) {
        let job = await armed(bench, { maxAttempts: 1 });
        for (const _ of ['handler', 'clean-up']) {
          await bench.adapter.nack(job, FAILURE, { dead: true });
          await rejects(bench.adapter.cancel(job.id), 'already_finished');
          for (const _ of ['first', 'repeat']) assert.equal(phase(await bench.adapter.cancel(job.id, { dead: true })), 'ready started');
          if (bench.capabilities.persistent) await bench.crash();
          job = await bench.take();
          assert.deepEqual([phase(job), job.attempts, job.error?.message], ['active started', 0, FAILURE.message]);
        }
        await bench.adapter.ack(job);
        assert.equal(phase(await bench.get(job.id)), 'cancelled done');
        await rejects(bench.adapter.cancel(job.id, { dead: true }), 'already_finished');
      },
    },
    {
      title: 'does not run for a dead job that has not asked for one, or with force (R42)',
      only: ['cancelsDead', 'children', 'groups'],
      async run(bench) {
        const parent = await armed(bench);
        await bench.adapter.enqueue([bench.newJob({ parent: parent.id, group: GROUP })], { lease: parent });
        const [child, started] = [await bench.take(), await cleaning(bench)];
        for (const job of [child, parent, started]) {
          await bench.adapter.nack(job, FAILURE, { dead: true });
          await bench.adapter.cancel(job.id, { dead: true, force: job !== child });
        }
        if (bench.capabilities.persistent) await bench.crash();
        const jobs = await Promise.all([child, parent, started].map(({ id }) => bench.get(id)));
        assert.deepEqual(jobs.map(phase), ['cancelled none', 'cancelled none', 'cancelled skipped']);
        assert.deepEqual(await bench.saved(parent.id, { of: 'outcomes' }), [{ name: child.id, state: 'cancelled', text: null }]);
      },
    },
    {
      title: 'cannot run for a dead job that was emptied (R42)',
      only: ['cancelsDead', 'retention'],
      async run(bench) {
        const job = await armed(bench, { dedupeKey: 'kept', removeOnDead: true });
        await bench.adapter.nack(job, FAILURE, { dead: true });
        await rejects(bench.adapter.cancel(job.id, { dead: true }), 'conflict');
        await rejectsField(bench.adapter.cancel(job.id, { dead: 'yes' as never }), 'dead');
      },
    },
    {
      title: 'need not be supported for force to be accepted',
      async run(bench) {
        const id = await bench.add();
        if (bench.capabilities.cleanUps) await rejectsField(bench.adapter.cancel(id, { force: 'yes' as never }), 'force');
        assert.equal(phase(await bench.adapter.cancel(id, { force: true })), 'cancelled none');
      },
    },
  ],
};
