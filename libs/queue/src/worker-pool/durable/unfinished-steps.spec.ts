import type { WorkflowContext } from '../../handler/durable-context.js';
import { DiscardJob, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { turns } from '../pool.fixture.js';
import { HOUR, latch, Workflow } from './workflow.fixture.js';

describe('a handler that throws next to a step', () => {
  let w: Workflow;
  beforeEach(async () => {
    w = await Workflow.create();
  });
  afterEach(() => w.f.close());

  const warnings = () => w.f.warned.filter((line) => line.includes('threw before'));
  const slowCharge = () => turns().then(w.work('charge'));
  /** The mail fails twice, and the charges of those deliveries never finish. */
  const order = (error?: Error) => (ctx: WorkflowContext) =>
    Promise.all([ctx.step('charge', () => (w.ran.length < 2 ? latch().promise : undefined)), ctx.step('mail', w.work('mail', 2, error))]);

  it.each([
    ['an error', new Error('503')],
    ['a snooze', new SnoozeJob(HOUR)],
  ])('causes one warning, and does not wait for the step, after %s', async (_, error) => {
    await w.start(order(error));
    const job = await w.finish();
    expect(job.state).toBe('done');
    expect(JSON.stringify(job)).not.toContain('threw before');
    w.ran.length = 0;
    w.id = await w.f.enqueue('main');
    await w.finish();
    expect(warnings()).toEqual([expect.stringContaining("threw before ctx.step('charge') had finished")]);
  });

  it.each([
    ['DiscardJob', new DiscardJob('no address'), {}],
    ['maxAttempts', undefined, { maxAttempts: 1 }],
    ['atMostOnce', undefined, { atMostOnce: true }],
  ])('causes no warning if %s prevents another attempt', async (_, error, options) => {
    await w.start(order(error), options);
    expect([(await w.finish()).state, warnings()]).toEqual(['dead', []]);
  });

  it.each([{ steps: {} }, { onCancel: () => undefined }])('causes no warning if %p protects the step', async (options) => {
    await w.start((ctx) => Promise.all([ctx.step('charge', slowCharge), ctx.step('mail', w.work('mail', 1))]), options);
    await w.finish();
    expect([w.ran, warnings()]).toEqual([['mail', 'charge', 'mail'], []]);
  });

  it('causes no warning for a sleep, or for a step that is being replayed', async () => {
    const lookUp = w.work('look up', 1);
    await w.start((ctx) =>
      Promise.all([ctx.step('charge', slowCharge), w.ran.length === 0 ? ctx.sleep('nap', HOUR) : Promise.resolve().then(lookUp)]),
    );
    await w.finish();
    expect([w.ran, warnings()]).toEqual([['charge', 'look up', 'look up'], []]);
  });
});
