import type { GroupOverride, GroupStatus } from '../../contract/index.js';
import assert from '../assert.js';
import { rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';
import { addEach, drain, HOUR_MS, restartIfPersistent } from '../workflows.js';

const KEY = 'acme \u{1f511} "1"';
const IDS = ['a', 'b', 'c', 'd', 'e', 'f'];
const hourly = (jobs: number) => ({ jobs, perMs: HOUR_MS });

async function status(bench: Workbench): Promise<GroupStatus | undefined> {
  return (await bench.adapter.groups('default', { key: KEY })).groups[0];
}

export const groupOverrides: KitChapter = {
  title: 'overrides of groups (R44)',
  cases: [
    {
      title: 'rejects an invalid override, and any override without the capability',
      async run(bench) {
        const set = (override: unknown): Promise<void> => bench.adapter.overrideGroup('default', KEY, override as GroupOverride);
        if (!bench.capabilities.groupOverrides) return rejectsField(set({ limit: 1 }), 'override');
        await set({ limit: 3 });
        for (const override of [undefined, {}, 3]) await rejectsField(set(override), 'override');
        for (const limit of [0, 1.5, 1001, null]) await rejectsField(set({ limit }), 'override.limit');
        await rejectsField(set({ rate: { jobs: 1 } }), 'override.rate.perMs');
        await rejectsField(bench.adapter.overrideGroup('default', '', null), 'key');
        assert.deepEqual((await status(bench))?.override, { limit: 3 });
      },
    },
    {
      title: 'raises the limit of the jobs that already wait, in one queue only',
      only: ['groupOverrides'],
      async run(bench) {
        const group = { key: KEY, limit: 1 };
        await addEach(bench, IDS, { group });
        await addEach(bench, ['x', 'y'], { group, queue: 'other' });
        await bench.override(KEY, { limit: 3 });
        await bench.assertStates({ c: 'ready', d: 'group', y: 'group' });
        assert.deepEqual([await bench.claimIds(), (await bench.get('a')).group], [['a', 'b', 'c'], group]);
      },
    },
    {
      title: 'delivers to a waiting claim when it raises the limit',
      only: ['groupOverrides'],
      async run(bench) {
        await addEach(bench, ['a', 'b'], { group: { key: KEY, limit: 1 } });
        await bench.take();
        const claim = bench.claim({ waitMs: HOUR_MS }, bench.capabilities.shared ? await bench.second() : bench.adapter);
        await bench.override(KEY, { limit: 2 });
        assert.equal((await bench.during(claim, 10, 'a claim after the override'))[0]?.id, 'b');
      },
    },
    {
      title: 'interrupts nothing when it lowers the limit, and restores the limits of the jobs when it is deleted',
      only: ['groupOverrides'],
      async run(bench) {
        await addEach(bench, IDS, { group: { key: KEY, limit: 3 } });
        await bench.override(KEY, { limit: 1 });
        await restartIfPersistent(bench);
        const jobs = await bench.claim({ limit: 10 });
        assert.equal(jobs.length, 3);
        for (const job of jobs) await bench.adapter.ack(job);
        assert.deepEqual(await bench.claimIds(), ['d']);
        await bench.override(KEY, null);
        assert.deepEqual(await bench.claimIds(), ['e', 'f']);
      },
    },
    {
      title: 'is listed and kept without any jobs, survives a crash, and is replaced as a whole',
      only: ['groupOverrides'],
      async run(bench) {
        for (const override of [{ limit: 2, rate: hourly(5) }, { rate: null }, null, { limit: 2 }]) {
          await bench.override(KEY, override);
          if (bench.capabilities.persistent) await bench.crash();
          const expected = override === null ? [] : [{ key: KEY, waiting: 0, slots: 0, oldestAt: null, hold: null, override }];
          assert.deepEqual((await bench.adapter.groups('default')).groups, expected);
          assert.deepEqual(await status(bench), expected[0]);
        }
        await addEach(bench, IDS, { group: { key: KEY, limit: 5 } });
        assert.deepEqual(await bench.claimIds(), ['a', 'b']);
      },
    },
    {
      title: 'gives a rate to jobs without one, also when they become ready again',
      only: ['groupOverrides'],
      async run(bench) {
        await bench.override(KEY, { rate: hourly(2) });
        await bench.add({ id: 'a', group: { key: KEY, limit: 5 } });
        await bench.adapter.release(await bench.take());
        await bench.add({ id: 'b', group: { key: KEY, limit: 5 } });
        assert.deepEqual([await drain(bench), (await status(bench))?.hold?.reason], [['a'], 'rate']);
      },
    },
    {
      title: 'starts a changed rate afresh, but gives no new burst for the same rate',
      only: ['groupOverrides'],
      async run(bench) {
        await addEach(bench, IDS, { group: { key: KEY, limit: 10, rate: hourly(1) } });
        await bench.override(KEY, { limit: 9 });
        assert.deepEqual(await drain(bench), ['a']);
        await bench.override(KEY, { rate: hourly(2) });
        assert.deepEqual(await drain(bench), ['b', 'c']);
        await bench.override(KEY, { limit: 8, rate: hourly(2) });
        assert.deepEqual(await drain(bench), []);
        await bench.override(KEY, null);
        assert.deepEqual(await drain(bench), ['d']);
        await bench.override(KEY, { rate: null });
        assert.deepEqual(await drain(bench), ['e', 'f']);
      },
    },
    {
      title: 'clears neither a pause nor the hold of a rate limited job',
      only: ['groupOverrides'],
      async run(bench) {
        await bench.add({ group: { key: KEY, limit: 2 } });
        await bench.adapter.release(await bench.take(), { inMs: HOUR_MS, holdGroup: true });
        await bench.override(KEY, { rate: hourly(2) });
        assert.equal((await status(bench))?.hold?.reason, 'rate_limited');
        await bench.adapter.pauseGroup('default', KEY);
        await bench.override(KEY, { rate: null });
        assert.deepEqual([await bench.claimIds(), (await status(bench))?.hold?.reason], [[], 'paused']);
      },
    },
    {
      title: 'refunds a start to the overriding rate',
      only: ['groupOverrides', 'refunds'],
      async run(bench) {
        await bench.override(KEY, { rate: hourly(2) });
        await addEach(bench, IDS, { group: { key: KEY, limit: 10, rate: { jobs: 100, perMs: 1000 } } });
        await bench.adapter.refund(await bench.take());
        assert.deepEqual(await bench.claimIds(), ['b', 'c']);
      },
    },
    {
      title: 'is exported',
      only: ['groupOverrides', 'exports'],
      async run(bench) {
        await bench.override(KEY, { limit: 2, rate: null });
        const moved = [];
        for await (const override of (await bench.adapter.exportAll()).groupOverrides ?? []) moved.push(override);
        assert.deepEqual(moved, [{ queue: 'default', key: KEY, override: { limit: 2, rate: null } }]);
      },
    },
  ],
};
