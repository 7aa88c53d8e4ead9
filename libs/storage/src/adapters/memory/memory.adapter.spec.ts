import assert from 'node:assert/strict';
import { describeStorageAdapter, ManualClock } from '../../testing/index.js';
import { memoryKit } from './kit.fixture.js';
import { MemoryStorageAdapter } from './memory.adapter.js';

// The random walks are in walks.slow.spec.ts.
describeStorageAdapter('MemoryStorageAdapter', { ...memoryKit, seeds: 0 });

describe('MemoryStorageAdapter, reopened', () => {
  it('rejects the lease of a job that reported progress before the storage was closed', async () => {
    const adapter = new MemoryStorageAdapter({ clock: new ManualClock() });
    await adapter.open();
    await adapter.enqueue([{ queue: 'default', type: 'any', payload: '{}' }]);
    const [lease] = await adapter.claim({ queue: 'default', limit: 1, owner: 'one', leaseMs: 1000 });
    assert.ok(lease);
    for (const log of [['kept'], ['not kept yet']]) await adapter.extend([{ lease, log }], 1000);
    await adapter.close();
    await adapter.open();
    await assert.rejects(adapter.ack(lease), { code: 'lease_lost' });
    await adapter.close();
  });
});
