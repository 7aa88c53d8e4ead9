import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { CHAIN_SHAPES, JobChain } from '../shared-rules/job-chain.fixture.js';
import { JobStore } from './job-store.js';

describe('the search for lenders in the job table', () => {
  afterEach(() => jest.restoreAllMocks());

  it.each(CHAIN_SHAPES)('visits as many jobs at any depth, for children %s', async (_, shape) => {
    const adapter = new MemoryStorageAdapter();
    await adapter.open();
    const parentOf = jest.spyOn(JobStore.prototype, 'parentOf');
    const visitsAt = async (depth: number): Promise<number> => {
      const chain = await JobChain.start(adapter, shape, depth);
      parentOf.mockClear();
      await chain.grow(20);
      return parentOf.mock.calls.length;
    };
    const [shallow, deep] = [await visitsAt(40), await visitsAt(400)];
    await adapter.close();
    expect(shallow).toBeGreaterThan(0);
    expect(deep).toBe(shallow);
  });
});
