import { expect, it } from '@jest/globals';
import { createQueue, DiscardJob, type WorkflowContext } from 'orchd';
import { ManualClock } from 'orchd/storage/testing';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const orchd = new ServiceFixture('file');
const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const decline = () => Promise.reject(new DiscardJob('declined'));
const order = (_: unknown, ctx: WorkflowContext) => ctx.step('charge', decline);
const handlers = { mail: ignore, bounce: decline, order: { handle: order, steps: {}, onCancel: ignore, cancelOnFailure: true } };

describeWith([HISTORY], `after a rollback, version ${LAST_RELEASE}`, () => {
  it('reads the figures, the history and the failure of an undone job', async () => {
    const clock = new ManualClock();
    const settings = { dataDir: orchd.folder(), clock, log, handlers };
    const queue = await createQueue(settings);
    try {
      await queue.enqueueMany(Object.keys(handlers).map((type) => ({ id: type, type })));
      await eventually('all jobs are counted', async () => {
        const { done, discarded, undone } = await queue.fleet.endings();
        return done + discarded + undone === 3;
      });
      // Closing adds the figures to the history if they are old enough.
      clock.jumpWall(600_000);
    } finally {
      await queue.close();
    }

    const old = await (await importRelease()).createQueue(settings);
    try {
      for (const range of ['hour', 'day', 'week'] as const) {
        const { done, died } = await old.fleet.activity(undefined, { range });
        expect([range, done.filter(Boolean), died.filter(Boolean)]).toEqual([range, [1], [1]]);
      }
      expect(await old.get('order')).toMatchObject({ state: 'cancelled', failure: { message: expect.stringContaining('declined') } });
    } finally {
      await old.close();
    }
  });
});
