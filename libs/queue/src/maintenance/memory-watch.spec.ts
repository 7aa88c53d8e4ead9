import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { WorkerPool } from '../worker-pool.js';
import { turns } from '../worker-pool/pool.fixture.js';

const MINUTE_MS = 60_000;
let clock: ManualClock;
let storage: MemoryStorageAdapter;
let pool: WorkerPool;
let warnings: string[];

beforeEach(async () => {
  [clock, warnings] = [new ManualClock(), []];
  storage = new MemoryStorageAdapter({ clock, maxMemoryBytes: 1_000_000 });
  await storage.open();
  const warn = (line: string) => line.includes('memory') && warnings.push(line);
  pool = new WorkerPool(storage, new HandlerRegistry(), { clock, log: { debug: () => undefined, warn, error: warn } });
  pool.start();
});
afterEach(() => pool.finish().then(() => storage.close()));

/** Each job takes a tenth of the limit, unless a length is given. */
async function store(count: number, state: 'dead' | 'done' | 'ready', length = 99_000): Promise<void> {
  for (let n = 0; n < count; n++) {
    await storage.enqueue([{ queue: state, type: 'any', payload: 'x'.repeat(length) }]);
    if (state === 'ready') continue;
    const [job] = await storage.claim({ queue: state, limit: 1, owner: 'test', leaseMs: 1000 });
    await (state === 'done' ? storage.ack(job!, null) : storage.nack(job!, { code: 'failed', message: 'no' }, { dead: true }));
  }
}

async function warningsIn(minutes: number): Promise<string[]> {
  for (let n = 0; n < minutes; n++) {
    clock.advance(MINUTE_MS);
    await turns();
  }
  return warnings.splice(0);
}

it('warns every hour from 75%, and ignores the done jobs that the storage can delete', async () => {
  await store(20, 'done', 5000);
  await store(7, 'dead');
  expect(await warningsIn(1)).toEqual([]);
  await store(1, 'dead');
  expect(await warningsIn(59)).toEqual([expect.stringMatching(/uses (79|80)% .* are dead \(8\).*keepDeadMs/)]);
  expect(await warningsIn(3)).toHaveLength(1);
});

it('mentions a few large dead jobs next to many small ready ones', async () => {
  await store(20, 'ready', 1);
  await store(8, 'dead');
  expect(await warningsIn(1)).toEqual([expect.stringMatching(/are ready \(20\).*add workers.* dead jobs \(8\)/)]);
});

it('warns of early deletions every hour, for as long as they continue', async () => {
  await store(12, 'done');
  expect(await warningsIn(1)).toEqual([expect.stringContaining('early (2 so far). Their dedupe keys')]);
  await store(1, 'done');
  expect(await warningsIn(58)).toEqual([]);
  expect(await warningsIn(130)).toEqual([expect.stringContaining('(3 so far)')]);
});
