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

describeWith([historyUpTo('0.7.0')], 'a retry from a failed call next to workers of 0.7.0', () => {
  it('resumes a fan-out, and leaves a clean-up for another retry', async () => {
    const dataDir = orchd.folder();
    const mails = Array<number>(1100).fill(0);
    let isUp = false;
    let alerts = 0;
    const connect = () => (isUp ? Promise.resolve() : Promise.reject(new Error('503')));
    const alert = (ctx: Pick<WorkflowContext, 'step'>) => async (error: unknown) => {
      await ctx.step('alert', () => alerts++);
      throw error;
    };
    async function* readers() {
      for (const payload of mails.keys()) yield { type: 'mail', payload, removeOnDone: true };
      await connect();
    }
    const handlers = {
      mail: ({ payload }: current.Job) => mails[payload as number]!++,
      newsletter: (_job: unknown, ctx: WorkflowContext) => ctx.children('mails', readers()).then(ignore, alert(ctx)),
      order: {
        cancelOnFailure: true,
        handle: (_job: unknown, ctx: WorkflowContext) => ctx.step('ship', connect),
        onCancel: (_job: unknown, ctx: Pick<WorkflowContext, 'step'>) => ctx.step('refund', connect).catch(alert(ctx)),
      },
    };
    async function on<T>(version: typeof current, use: (queue: Queue) => Promise<T>) {
      const queue = await version.createQueue({ dataDir, log, steps: { maxAttempts: 1 }, handlers });
      return use(queue).finally(() => queue.close());
    }
    const ids = ['newsletter', 'order'];
    const states = (queue: Queue) => Promise.all(ids.map(async (id) => (await queue.waitFor(id))!.state));
    const old = await importRelease('0.7.0');

    await on(old, async (queue) => {
      await queue.enqueueMany(ids.map((id) => ({ id, type: id, maxAttempts: 1 })));
      await queue.untilEmpty();
      await queue.pause('default');
    });
    isUp = true;
    await on(current, (queue) => Promise.all([queue.retry('newsletter', { from: 'mails' }), queue.retry('order', { from: 'refund' })]));
    expect(await on(old, (queue) => queue.resume('default').then(() => states(queue)))).toEqual(['done', 'dead']);
    await on(current, async (queue) => {
      expect(await queue.retry('order').then(() => states(queue))).toEqual(['done', 'dead']);
      expect(await queue.retry('order', { from: 'refund' }).then(() => states(queue))).toEqual(['done', 'cancelled']);
    });
    expect([new Set(mails), alerts]).toEqual([new Set([1]), 2]);
  });
});
