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
