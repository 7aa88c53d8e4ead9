import { LIMITS, type JobRecord, type NewJob, type ReleaseOptions, type SignalWait } from '../../contract/index.js';
import assert from '../assert.js';
import { pending, rejects, rejectsField, within } from '../expectations.js';
import type { KitCase, KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;

/** Waits for the signals `yes` and `no`. */
const either = (yes = 0, no = 0): SignalWait => ({ name: 'yes', seen: yes, others: [{ name: 'no', seen: no }] });

const send = (bench: Workbench, name: string, id = 'a'): Promise<boolean> => bench.adapter.signal(id, name, '');

/** Enqueues the job `a`, claims it, and gives it one open child. */
async function startParent(bench: Workbench, options: Partial<NewJob> = {}): Promise<JobRecord> {
  await bench.add({ id: 'a', ...options });
  const lease = await bench.take();
  await bench.adapter.enqueue([bench.newJob({ queue: 'children', parent: 'a' })], { lease });
  return lease;
}

async function waitOf(bench: Workbench): Promise<unknown[]> {
  const { waitsFor, awaitedSignal } = await bench.get('a');
  return [waitsFor, awaitedSignal];
}

/** Each of these waits stops with the signal `no`. */
const WAITS: Readonly<Record<string, { options: ReleaseOptions; shows: readonly string[] }>> = {
  'several signals': { options: { forSignal: either() }, shows: ['signal', 'yes,no'] },
  'a signal and children': { options: { forSignal: { name: 'no', seen: 0 }, forChildren: true }, shows: ['children', 'no'] },
  'several signals and children': { options: { forSignal: either(), forChildren: true }, shows: ['children', 'yes,no'] },
};

const eachWait = Object.entries(WAITS).flatMap(([what, { options, shows }]): KitCase[] => [
  {
    title: `for ${what} stops with one of its signals, and with no other`,
    only: ['combinedWaits', 'children'],
    async run(bench) {
      const job = await startParent(bench);
      await bench.adapter.release(job, options);
      await bench.adapter.release(job, options);
      await rejects(bench.adapter.release(job, { ...options, forChildren: !options.forChildren }), 'lease_lost');
      for (const name of ['n', 'not', 'other']) await send(bench, name);
      assert.deepEqual([await waitOf(bench), (await bench.get('a')).releases], [shows, 1]);
      const waiting = bench.claim({ waitMs: HOUR_MS }, bench.capabilities.shared ? await bench.second() : bench.adapter);
      await pending(waiting, 'the job waits');
      await send(bench, 'no');
      assert.equal((await within(waiting, 'a claim after the signal'))[0]?.id, 'a');
      assert.deepEqual(await waitOf(bench), [undefined, undefined]);
    },
  },
  {
    title: `for ${what} does not start if one of its signals has already arrived`,
    only: ['combinedWaits', 'children'],
    async run(bench) {
      const job = await startParent(bench);
      await send(bench, 'no');
      await bench.adapter.release(job, options);
      assert.deepEqual(await bench.claimIds(), ['a']);
    },
  },
  {
    title: `for ${what} survives restarts, also after an update of the job`,
    only: ['combinedWaits', 'children', 'edits', 'persistent'],
    async run(bench) {
      await bench.adapter.release(await startParent(bench), options);
      await bench.reopen();
      assert.deepEqual(await waitOf(bench), shows);
      await bench.adapter.updateJob('a', { payload: 'new', runAt: (await bench.adapter.wallTime()) + HOUR_MS });
      await bench.reopen();
      assert.deepEqual([await bench.claimIds(), await waitOf(bench)], [[], shows]);
      await send(bench, 'no');
      await bench.crash();
      assert.deepEqual(await bench.claimIds(), ['a']);
    },
  },
]);

export const combinedWaits: KitChapter = {
  title: 'a combined wait (R38)',
  cases: [
    ...eachWait,
    {
      title: 'stops with the last child, but only if it is for children',
      only: ['combinedWaits', 'children'],
      async run(bench) {
        await bench.adapter.release(await startParent(bench), { forSignal: either(), forChildren: true });
        await bench.adapter.ack(await bench.take('children'));
        await bench.adapter.release(await bench.take(), { forSignal: either(), forChildren: true });
        const lease = await bench.take();
        await bench.adapter.enqueue([bench.newJob({ queue: 'children', parent: 'a' })], { lease });
        await bench.adapter.release(lease, { forSignal: either() });
        await bench.adapter.ack(await bench.take('children'));
        assert.deepEqual(await bench.claimIds(), []);
      },
    },
    {
      title: 'ignores the signals that the worker has seen, and counts a repeated name once',
      only: ['combinedWaits'],
      async run(bench) {
        await bench.add({ id: 'a' });
        for (const name of ['yes', 'yes', 'no']) await send(bench, name);
        await bench.adapter.release(await bench.take(), { forSignal: either(1, 1) });
        await bench.adapter.release(await bench.take(), {
          forSignal: { name: 'no', seen: 1, others: [either(2), { name: 'no', seen: 0 }] },
        });
        await bench.adapter.release(await bench.take(), {
          forSignal: { name: 'no', seen: 1, others: [either(2), { name: 'no', seen: 1 }] },
        });
        assert.deepEqual([await bench.claimIds(), await waitOf(bench)], [[], ['signal', 'no,yes']]);
        await send(bench, 'yes');
        assert.deepEqual(await bench.claimIds(), ['a']);
      },
    },
    {
      title: 'leaves nothing behind that wakes a later wait',
      only: ['combinedWaits', 'children', 'promotes'],
      async run(bench) {
        await bench.adapter.release(await startParent(bench), { forSignal: either(), forChildren: true });
        const later: [ReleaseOptions, unknown[]][] = [
          [{ forChildren: true }, ['children', undefined]],
          [{ forSignal: { name: 'yes', seen: 0 } }, ['signal', 'yes']],
          [{ inMs: HOUR_MS }, [undefined, undefined]],
        ];
        for (const [options, shows] of later) {
          await bench.adapter.promote('a');
          await bench.adapter.release(await bench.take(), options);
          await send(bench, 'no');
          assert.deepEqual([await bench.claimIds(), await waitOf(bench)], [[], shows]);
        }
      },
    },
    {
      title: 'misses no signal that another client sends during the release',
      only: ['combinedWaits'],
      async run(bench) {
        const other = bench.capabilities.shared ? await bench.second() : bench.adapter;
        const ids = await bench.addAll(30);
        const races = (await bench.claim({ limit: 30 })).map((job, i) => {
          const calls = [() => bench.adapter.release(job, { forSignal: either() }), () => other.signal(job.id, 'no', '')];
          return Promise.all((i % 2 === 0 ? calls : calls.reverse()).map((call) => call()));
        });
        await Promise.all(races);
        assert.deepEqual((await bench.claimIds()).sort(), ids.sort());
      },
    },
    ...['before', 'after'].map((when): KitCase => ({
      title: `with children gives up the only slot of its group, if the signal arrives ${when} the release`,
      only: ['combinedWaits', 'children', 'groups'],
      async run(bench) {
        const group = { key: 'acme', limit: 1 };
        const job = await startParent(bench, { group });
        await bench.add({ id: 'b', group });
        if (when === 'before') await send(bench, 'no');
        await bench.adapter.release(job, { forSignal: either(), forChildren: true });
        if (when === 'after') await send(bench, 'no');
        assert.deepEqual([await bench.claimIds(), await waitOf(bench)], [['b'], ['group', undefined]]);
      },
    })),
    {
      title: 'can be for 1,000 of the longest names',
      only: ['combinedWaits'],
      async run(bench) {
        const [first, ...others] = Array.from({ length: LIMITS.signals }, (_, i) => ({ name: String(i).padEnd(128, 'x'), seen: 0 }));
        await bench.add({ id: 'a' });
        const job = await bench.take();
        await rejectsField(bench.adapter.release(job, { forSignal: { ...first!, others: [...others, either()] } }), 'forSignal.others');
        await bench.adapter.release(job, { forSignal: { ...first!, others } });
        if (bench.capabilities.persistent) await bench.reopen();
        assert.deepEqual([await bench.claimIds(), (await bench.get('a')).awaitedSignal?.split(',').length], [[], LIMITS.signals]);
        await send(bench, others.at(-1)!.name);
        assert.deepEqual(await bench.claimIds(), ['a']);
      },
    },
    {
      title: 'is rejected if it is invalid, or if the adapter lacks the capability',
      only: ['signals'],
      async run(bench) {
        await bench.add({ id: 'a' });
        const job = await bench.take();
        const release = (others: unknown): Promise<void> =>
          bench.adapter.release(job, { forSignal: { ...either(), others } as SignalWait });
        await rejectsField(release('no'), 'forSignal.others');
        await rejectsField(release([null]), 'forSignal.others[0]');
        await rejectsField(release([{ name: 'no,maybe', seen: 0 }]), 'forSignal.others[0].name');
        await rejectsField(release([{ name: 'no', seen: -1 }]), 'forSignal.others[0].seen');
        if (!bench.capabilities.combinedWaits) await rejectsField(bench.adapter.release(job, { forSignal: either() }), 'forSignal');
        assert.deepEqual(await bench.get('a'), job);
      },
    },
  ],
};
