import { jest } from '@jest/globals';
import { turns } from '../worker-pool/pool.fixture.js';
import { HOUR, Workflow } from './workflow.fixture.js';

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

it('warns once about requests that join a clean-up, and does not read the holder for each of them', async () => {
  // The reads are limited per second of real time.
  const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  const request = { type: 'main', unique: { key: 'ada' } };
  const warn = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
  await w.start((ctx) => ctx.sleep('month', HOUR), { onCancel: (_, ctx) => ctx.waitForSignal('refunded') }, request);
  await w.f.queue.enqueue(request);
  await w.settled();
  expect(warn).not.toHaveBeenCalled();
  await w.f.queue.cancel(w.id);
  await w.settled();
  const get = jest.spyOn(w.f.storage, 'get');
  for (let i = 0; i < 30; i++) await w.f.queue.enqueue(request);
  await turns();
  expect(warn.mock.calls).toEqual([[expect.stringContaining("'main' job was merged into a cancelled job")]]);
  warn.mockRestore();
  now.mockRestore();
  expect(get).toHaveBeenCalledTimes(9);
});

it('replays a version although the loser of a race is pending this time', async () => {
  await w.start(async (ctx) => {
    const branches = ['a', 'b'].map((name) => ctx.step(name, w.work(name)));
    await (w.ran.length === 0 ? Promise.all(branches) : Promise.race(branches));
    const version = await ctx.version(2);
    await ctx.sleep('nap', 1);
    return version;
  });
  expect(await w.finish()).toMatchObject({ result: 2, attempts: 0 });
});
