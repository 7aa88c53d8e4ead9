import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import type { ClaimRequest } from '../contract/index.js';
import { RepeatableClaims } from './repeatable-claims.js';

/** Ignores the holder of a claim, as the Redis and PostgreSQL storages do. */
class WithoutStoredLeases extends MemoryStorageAdapter {
  constructor() {
    super();
    Object.assign(this, { capabilities: { ...this.capabilities, storedLeases: false } });
  }

  protected override doClaim(request: ClaimRequest) {
    return super.doClaim({ ...request, holder: undefined });
  }
}

const JOB = { queue: 'q', type: 't', payload: '1' };
const request = (key: string) => ({ queue: 'q', limit: 2, owner: 'me', leaseMs: 60_000, holder: [key, 60_000] as const });

describe.each([MemoryStorageAdapter, WithoutStoredLeases])('RepeatableClaims on %p', (Storage) => {
  const storage = new Storage();
  let claims: RepeatableClaims;
  beforeEach(() => {
    claims = new RepeatableClaims(storage);
    return storage.open();
  });
  afterEach(() => storage.close());

  it('returns the jobs that a key still holds, and new jobs once it holds none', async () => {
    const ids = (await storage.enqueue([JOB, JOB, JOB])).map(({ id }) => id);
    const first = await claims.claim(request('a'));
    expect(await claims.claim(request('a'))).toEqual(first);
    await storage.ack(first[0]!);
    expect(await claims.claim(request('a'))).toEqual([first[1]]);
    await storage.ack(first[1]!);
    expect(await claims.claim(request('a'))).toMatchObject([{ id: ids[2] }]);
  });

  it('lets a repeated claim replace one that is still waiting', async () => {
    const waiting = [1, 2, 3].map(() => claims.claim({ ...request('a'), waitMs: 600_000 }));
    expect(await Promise.all(waiting.slice(0, 2))).toEqual([[], []]);
    await storage.enqueue([JOB]);
    expect(await waiting[2]).toMatchObject([{ starts: 1 }]);
  });
});
