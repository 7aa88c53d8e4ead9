import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { ManualClock } from '../testing/index.js';

it('promotes 20,000 due jobs before a worker receives one, and the rest without another claim', async () => {
  const clock = new ManualClock();
  const adapter = new MemoryStorageAdapter({ clock });
  await adapter.open();
  const job = { queue: 'work', type: 'ordinary', payload: '{}' };
  for (let delayMs = 1; delayMs <= 21; delayMs++)
    await adapter.enqueue(Array.from({ length: 1000 }, () => ({ ...job, queue: 'bulk', delayMs })));
  await adapter.enqueue([job, { ...job, type: 'urgent', priority: 9, delayMs: 15 }]);
  clock.advance(21);
  expect(await adapter.claim({ queue: 'work', limit: 1, owner: 'test', leaseMs: 1000, waitMs: 1000 })).toMatchObject([{ type: 'urgent' }]);
  expect((await adapter.counts()).delayed).toBe(1001);
  clock.advance(1);
  expect((await adapter.counts()).delayed).toBe(0);
  await adapter.close();
});
