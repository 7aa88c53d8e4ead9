import assert from '../assert.js';
import { rejects, rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import { addChildren, addEach, awaitChildren, drain, HOUR_MS, restartIfPersistent, takeNext } from '../workflows.js';

const ONLY = ['keptSlots', 'children', 'promotes', 'edits'] as const;
const ORDERED = { group: { key: 'acme', limit: 1 } };
const KEEPING = { group: { ...ORDERED.group, keepSlot: true } };

export const waitsForOthers: KitChapter = {
  title: 'waits for other jobs (R22)',
  cases: [
    {
      title: 'delays the job until its time, with any capabilities',
      async run(bench) {
        await addEach(bench, ['long', 'short', 'none']);
        const [long, short, none] = await bench.claim({ limit: 3 });
        await bench.awaitOthers(long!, HOUR_MS);
        await bench.awaitOthers(short!, 5);
        await bench.awaitOthers(none!, 0);
        await bench.advance(20);
        assert.deepEqual((await drain(bench)).sort(), ['none', 'short']);
        assert.equal((await bench.get('long')).state, 'delayed');
      },
    },
    {
      title: 'rejects an invalid option, and its combination with another wait',
      only: [...ONLY, 'signals', 'groupHolds'],
      async run(bench) {
        await bench.add();
        const job = await bench.take();
        await rejectsField(bench.adapter.release(job, { forOthers: 1 as never }), 'forOthers');
        for (const other of [{ forChildren: true }, { forSignal: { name: 'go', seen: 0 } }, { holdGroup: true }]) {
          await rejectsField(bench.adapter.release(job, { inMs: 1, forOthers: true, ...other }), 'forOthers');
        }
      },
    },
    {
      title: 'frees the slot in a group with a limit of 1, and outlasts a repeat, an update and a restart',
      only: ONLY,
      async run(bench) {
        await addEach(bench, ['waiting', 'next'], ORDERED);
        const job = await bench.take();
        await bench.awaitOthers(job, HOUR_MS);
        await bench.awaitOthers(job, HOUR_MS);
        await rejects(awaitChildren(bench, job), 'lease_lost');
        await restartIfPersistent(bench);
        await bench.adapter.updateJob('waiting', { runAt: job.createdAt + 2 * HOUR_MS });
        await restartIfPersistent(bench);
        assert.deepEqual(await drain(bench), ['next']);
        const { waitsFor, awaitedSignal, attempts } = await bench.get('waiting');
        assert.deepEqual([waitsFor, awaitedSignal, attempts], ['children', undefined, 0]);
      },
    },
    {
      title: 'lends a kept slot to a descendant that has no rank, although no child is open',
      only: ONLY,
      async run(bench) {
        await bench.add({ ...KEEPING, id: 'top' });
        const top = await bench.take();
        await addChildren(bench, top, ['middle'], { queue: 'children' });
        const middle = await bench.take('children');
        await addChildren(bench, middle, ['bottom'], KEEPING);
        await bench.adapter.ack(middle);
        await bench.awaitOthers(top, HOUR_MS);
        const bottom = await takeNext(bench, 'bottom');
        await bench.add({ ...KEEPING, id: 'urgent', priority: 9 });
        await bench.adapter.promote('top');
        await bench.adapter.ack(bottom);
        assert.deepEqual(await drain(bench), ['top', 'urgent']);
      },
    },
    {
      title: 'is not stopped by the last child, and does not affect a later wait for children',
      only: ONLY,
      async run(bench) {
        await bench.add({ id: 'parent' });
        const parent = await bench.take();
        await addChildren(bench, parent, ['child']);
        await bench.awaitOthers(parent, HOUR_MS);
        assert.deepEqual(await drain(bench), ['child']);
        await bench.adapter.promote('parent');
        await awaitChildren(bench, await takeNext(bench, 'parent'));
        assert.deepEqual(await drain(bench), ['parent']);
      },
    },
  ],
};
