import { jest } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { LIMITS } from '@orchd/storage';
import type { HandlerOptions } from '../handler/handler.js';
import { QueueService } from '../queue.service.js';
import { OrchdTestingModule } from '../testing/orchd-testing.module.js';
import type { WorkerPoolOptions } from '../worker-pool/pool-options.js';
import { PoolFixture } from '../worker-pool/pool.fixture.js';

let fixture: PoolFixture;

async function create(options?: WorkerPoolOptions): Promise<void> {
  fixture = await PoolFixture.create(options);
  jest.spyOn(Logger.prototype, 'warn').mockImplementation((message: unknown) => fixture.logged.push(String(message)));
}

afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

describe('An option that has no effect', () => {
  it.each<[string, object, object]>([
    ['cpuBound', {}, { cpuBound: true }],
    ['recycleAfter', {}, { recycleAfter: 5 }],
    ['resourceLimits', {}, { resourceLimits: { maxOldGenerationSizeMb: 64 } }],
    ["'delay'", {}, { backoff: { delay: 5000 } }],
    ['a number', {}, { backoff: 5000 }],
    ['backoff.baseMs', {}, { backoff: { baseMs: 7_200_000 } }],
    ['no handler runs in a thread', { threads: 2 }, {}],
    ['only 2 workers', { workers: 2, threads: 4 }, {}],
    ['heartbeatTimeoutMs', { heartbeatTimeoutMs: 1000, healthCheck: false }, {}],
    ['leaseMs', { leaseMs: 5000 }, {}],
    ['schedules', { schedules: 'false' }, {}],
  ])('causes one warning at the start: %s', async (expected, pool: WorkerPoolOptions, handler: HandlerOptions) => {
    await create(pool);
    fixture.handle('job', handler);
    fixture.pool.start();
    expect(fixture.logged).toEqual([expect.stringContaining(expected)]);
  });

  it('causes a warning for a listener without a handler, and for a handler that is registered later', async () => {
    await create();
    fixture.registry.events.on('dead', () => undefined, { type: 'mail.sned' });
    fixture.pool.start();
    const options = { resourceLimits: { stackSizeMb: 8 }, cpuBound: true, recycleAfter: 3 };
    fixture.registry.register('thread', new URL('file:///job.mjs'), options);
    fixture.registry.register('process', new URL('file:///job.mjs'), { ...options, runIn: 'process' });
    expect(fixture.logged).toEqual([expect.stringContaining('mail.sned'), expect.stringContaining("stackSizeMb of 'process'")]);
  });

  it('causes one warning however often it is passed to a module or a call', async () => {
    await create();
    OrchdTestingModule.forRoot({ queues: {} } as object);
    const queue = new QueueService(fixture.storage, fixture.registry, { retryBaseMs: 2000, retryCapMs: 1000 });
    for (let i = 0; i < 2; i++) {
      await queue.enqueue({ type: 'job', backoff: { type: 'fixed' } as object }, { delayMs: 5 } as object);
      await queue.waitFor('missing', { timeout: 5 } as object);
    }
    const names = ["'queues'", 'retryBaseMs', "'delayMs'", "'type'", "'timeout'"];
    expect(fixture.logged).toEqual(names.map((name): unknown => expect.stringContaining(name)));
  });
});

it('A pool with more handlers than a claim can list runs their jobs and postpones the others', async () => {
  await create();
  for (let i = 0; i <= LIMITS.claimTypes; i++) fixture.handle(`type${i}`);
  fixture.pool.start();
  const foreign = await fixture.enqueueRaw({ type: 'foreign' });
  await fixture.enqueue(`type${LIMITS.claimTypes}`);
  await fixture.entry(1);
  expect(await fixture.inState(foreign, 'delayed')).toMatchObject({ attempts: 0, releases: 1 });
  expect(fixture.logged).toEqual([expect.stringContaining('more than 1000 handlers')]);
});
