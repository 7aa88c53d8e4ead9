import { defineJob } from '../handler/define-job.js';
import type { WorkflowContext } from '../handler/durable-context.js';
import { lastFailure } from '../handler/last-failure.js';
import { silentLog } from '../logging/log.js';
import { createTestQueue } from '../testing/create-test-queue.js';
import type { TimelineEntry } from '../timeline/timeline-types.js';
import { HOUR, Workflow } from '../workflow/workflow.fixture.js';
import { causeOf } from './error-cause.js';

type Wait = (ctx: WorkflowContext, ms: number) => Promise<unknown>;

const BACKOFF_MS = 2 * HOUR;
const WAITS: Record<string, Wait> = {
  sleep: (ctx, ms) => ctx.sleep('wait', ms),
  signal: (ctx, timeoutMs) => ctx.waitForSignal('wait', { timeoutMs }),
  children: (ctx, timeoutMs) => ctx.children('wait', [{ type: 'child', delayMs: 99 * HOUR }], { timeoutMs }),
};

let w: Workflow;
let startedAt: number;
beforeEach(async () => {
  w = await Workflow.create();
  w.f.handle('child');
  startedAt = w.f.clock.wallMs();
});
afterEach(() => w.f.close());

const call = (ctx: WorkflowContext, failures: number): Promise<string> =>
  ctx.step('call', w.work('call', failures), { backoff: { delayMs: BACKOFF_MS, jitter: 0 } });

async function waiting(): Promise<TimelineEntry[]> {
  await w.play([0]);
  return (await w.f.queue.timeline(w.id))!.entries.filter(({ status }) => status === 'waiting');
}

describe.each(Object.entries(WAITS))('a backoff next to a wait of the kind %s', (_, wait) => {
  describe.each([
    ['earlier', HOUR],
    ['later', 3 * HOUR],
  ])('whose deadline is %s', (_, waitMs) => {
    const rows = [
      { name: 'call', error: 'call is down', stoppable: true },
      { name: 'wait', ...(waitMs < BACKOFF_MS && { stoppable: true }) },
    ];
    const deadlines = async () => Object.fromEntries((await waiting()).map(({ name, until }) => [name!, until! - startedAt]));

    beforeEach(async () => {
      await w.start((ctx) => Promise.race([call(ctx, 2), wait(ctx, waitMs).then(() => 'wait')]));
      await w.settled();
    });

    it('counts as a retry, and has its own row', async () => {
      const { jobs } = await w.f.queue.search({ retrying: true });
      expect(jobs.map(lastFailure)).toEqual([{ step: 'call', error: 'call is down', at: startedAt }]);
      expect(causeOf(jobs[0]!)).toBeDefined();
      expect((await waiting()).toSorted((a, b) => a.name!.localeCompare(b.name!))).toMatchObject(rows);
      expect(await deadlines()).toEqual({ call: BACKOFF_MS, wait: waitMs });
    });

    it.each<[string, () => Promise<unknown>]>([
      ['"run now"', () => w.f.queue.runNow(w.id)],
      ['a bulk "run now"', () => w.f.queue.bulk('run', { type: 'main' })],
    ])('%s starts one attempt, and does not stop the wait', async (_, run) => {
      await run();
      expect([await deadlines(), w.ran.length]).toEqual([{ call: BACKOFF_MS, wait: waitMs }, 2]);
      await run();
      expect((await w.play([0])).result).toBe('call');
    });

    it('a new runAt moves only the earlier of the two', async () => {
      await w.f.queue.update(w.id, { runAt: startedAt + 9 * HOUR });
      expect(await deadlines()).toEqual(waitMs < BACKOFF_MS ? { call: BACKOFF_MS, wait: 9 * HOUR } : { call: 9 * HOUR, wait: waitMs });
    });

    it('both continue after a cancellation and a retry', async () => {
      await w.f.queue.cancel(w.id);
      await w.f.queue.retry(w.id);
      expect([await deadlines(), w.ran.length]).toEqual([{ call: BACKOFF_MS, wait: waitMs }, 1]);
    });
  });
});

it('a bulk "run now" skips the job once only its wait is left', async () => {
  await (await w.start((ctx) => Promise.all([call(ctx, 1), WAITS.signal!(ctx, HOUR)]))).settled();
  expect(await w.f.queue.bulk('run', { type: 'main' })).toMatchObject({ count: 1 });
  expect(await waiting()).toMatchObject([{ name: 'wait' }]);
  expect(await w.f.queue.bulk('run', { type: 'main' })).toMatchObject({ count: 0, skipped: 1 });
  expect((await w.f.queue.search({ retrying: true })).jobs).toEqual([]);
});

it('the figures count a failed run although a deadline precedes the next attempt', async () => {
  await using queue = await createTestQueue({
    log: silentLog,
    handlers: [defineJob('main').handler((_, ctx) => Promise.all([call(ctx, 1), ctx.sleep('wait', HOUR)]))],
  });
  await queue.enqueue({ type: 'main' });
  await queue.advance(120_000);
  expect(await queue.fleet.recentRuns()).toMatchObject([{ failed: 1 }]);
});

it('a postponed backoff lasts although a signal wakes the job after its original time', async () => {
  await (await w.start((ctx) => Promise.all([call(ctx, 1), ctx.waitForSignal('go')]))).settled();
  await w.f.queue.update(w.id, { runAt: startedAt + 9 * HOUR });
  const { runAt } = await w.play([3 * HOUR, 'go']);
  expect([w.ran, runAt - startedAt]).toEqual([['call'], 9 * HOUR]);
  expect((await w.finish()).state).toBe('done');
});

it('a deadline that passes while the queue is paused wins against the next attempt', async () => {
  await (await w.start((ctx) => Promise.race([call(ctx, 1), WAITS.sleep!(ctx, HOUR).then(() => 'wait')]))).settled();
  await w.f.queue.pause('default');
  w.f.clock.advance(3 * HOUR);
  await w.f.queue.resume('default');
  expect([(await w.settled()).result, w.ran]).toEqual(['wait', ['call']]);
});
