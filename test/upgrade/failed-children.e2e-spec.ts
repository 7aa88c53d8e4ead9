import { expect, it } from '@jest/globals';
import * as current from 'orchd';
import type { Queue, WorkflowContext } from 'orchd';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { historyUpTo, importRelease } from '../harness/releases.js';

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();

describeWith([historyUpTo('0.6.0')], 'a rollback to 0.6.0', () => {
  it.each(['parcels', 'a name that is hashed ☃'])('does not enqueue the children of "%s" after their failure was undone', async (name) => {
    const dataDir = orchd.folder();
    const effects: string[] = [];
    function* parcels() {
      if (effects.length === 0) throw new Error('the database is down');
      yield { type: 'ship' };
    }
    async function order(_job: unknown, ctx: WorkflowContext) {
      try {
        await ctx.children(name, parcels());
      } catch {
        await ctx.step('refund', () => effects.push('refund'));
        await ctx.waitForSignal('refunded');
      }
    }
    async function on(version: typeof current, use: (queue: Queue) => Promise<void>) {
      const handlers = { order, ship: () => effects.push('ship') };
      const queue = await version.createQueue({ dataDir, log, steps: { maxAttempts: 1 }, handlers });
      await use(queue).finally(() => queue.close());
    }

    await on(current, async (queue) => {
      await queue.enqueue({ id: 'order', type: 'order', maxAttempts: 1 });
      await eventually('the refund', async () => (await queue.get('order'))!.waitsFor === 'signal');
      expect((await queue.timeline('order'))!.entries.filter((entry) => entry.name === name)).toMatchObject([{ status: 'failed' }]);
    });
    await on(await importRelease('0.6.0'), async (queue) => {
      await queue.signal('order', 'refunded');
      await expect(queue.result('order')).rejects.toThrow('the payload is not JSON');
      expect((await queue.timeline('order'))!.entries).toContainEqual(expect.objectContaining({ name: 'refund' }));
    });
    await on(current, async (queue) => {
      await queue.retry('order');
      await queue.result('order');
    });
    expect(effects).toEqual(['refund']);
  });
});
