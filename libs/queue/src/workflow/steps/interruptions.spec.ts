import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { once } from 'node:events';
import { turns, until } from '../../worker-pool/pool.fixture.js';
import { HOUR, Workflow } from '../workflow.fixture.js';

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create({ stopInOutage: true });
});
afterEach(() => w.f.close());

const INTERRUPTIONS: Record<string, () => unknown> = {
  'the end of the shutdown grace': () => w.f.pool.finish(),
  'a job timeout': () => w.f.clock.advance(HOUR),
  'a lease that cannot be renewed': () => {
    w.f.storage.share();
    w.f.storage.fail('extend', new OrchdError('storage_unavailable', 'down'));
  },
};

describe.each([{ steps: {} }, {}])('W1, with the options %j', (options) => {
  it.each(Object.keys(INTERRUPTIONS))('ignores what the handler returns after %s', async (interruption) => {
    const save = w.f.storage.save.bind(w.f.storage);
    jest.spyOn(w.f.storage, 'save').mockImplementation((...args) => turns(10).then(() => save(...args)));
    await w.start(
      async (ctx) => {
        await ctx.step('pay', async () => w.work('pay')() && once(ctx.signal, 'abort')).catch(() => w.ran.push('caught'));
      },
      { ...options, timeoutMs: HOUR },
    );
    await until(() => w.ran.length > 0, 'the step');
    INTERRUPTIONS[interruption]!();
    await until(() => {
      w.f.clock.advance(100);
      return w.ran.includes('caught');
    }, 'the interruption');
    await turns(30);
    expect(w.f.storage.calls.ack).toBe(0);
  });
});
