import { beforeEach, expect, it } from '@jest/globals';
import * as current from 'orchd';
import type { Queue, WorkflowContext } from 'orchd';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { historyUpTo, importRelease } from '../harness/releases.js';

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();

describeWith([historyUpTo('0.6.0')], 'a retry from a step next to workers of 0.6.0', () => {
  let dataDir: string;
  let effects: string[];

  async function order(_job: unknown, ctx: WorkflowContext) {
    const quote = await ctx.step('quote', () => effects.push('quote'));
    if (quote > 1) await ctx.waitForSignal('go');
    await ctx.step('book', () => effects.push('book'));
    await ctx.step('pay', () => effects.push('pay') > 3 || Promise.reject(new Error('503')));
    if (quote === 1) await ctx.waitForSignal('go');
  }
  async function on(version: typeof current, use: (queue: Queue) => Promise<unknown>) {
    const queue = await version.createQueue({ dataDir, log, steps: { maxAttempts: 1 }, handlers: { order } });
    await use(queue).finally(() => queue.close());
  }
  async function runToWait(queue: Queue) {
    await queue.resume('default');
    await eventually('the wait', async () => (await queue.get('order'))!.waitsFor === 'signal');
  }
  const finish = (queue: Queue) => queue.signal('order', 'go').then(() => queue.result('order'));

  beforeEach(async () => {
    dataDir = orchd.folder();
    effects = [];
    await on(await importRelease('0.6.0'), async (queue) => {
      await queue.enqueue({ id: 'order', type: 'order', maxAttempts: 1 });
      await queue.waitFor('order');
      await queue.pause('default');
    });
    await on(current, (queue) => queue.retry('order', { from: 'quote' }));
  });

  it('repeats nothing once an old worker has continued the job', async () => {
    await on(await importRelease('0.6.0'), runToWait);
    await on(current, finish);
    expect(effects.slice(3)).toEqual(['pay']);
  });

  it('keeps an old worker from skipping a forgotten step', async () => {
    await on(current, runToWait);
    await on(await importRelease('0.6.0'), async (queue) => {
      await expect(finish(queue)).rejects.toThrow('not JSON');
      expect(await queue.timeline('order')).not.toBeNull();
    });
    await on(current, (queue) => queue.retry('order').then(() => queue.result('order')));
    expect(effects.slice(3)).toEqual(['quote', 'book', 'pay']);
  });
});
