import { readFileSync } from 'node:fs';
import { OrchdError } from '@orchd/storage';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { RateLimited, SnoozeJob } from '../handler/thrown-outcomes.js';
import { WorkerPool } from '../worker-pool.js';
import { PoolFixture, turns, until } from './pool.fixture.js';
import { SandboxFixture } from './sandbox/sandbox.fixture.js';

describe('RateLimited', () => {
  let f: PoolFixture;
  let id: string;

  beforeEach(async () => {
    f = await PoolFixture.create({ queues: { default: 1, other: 1 } });
    f.handle('job');
    id = await f.enqueue('job');
    await f.enqueue('job');
    f.pool.start();
  });
  afterEach(() => f.close());

  async function expectHeldFor(ms: number): Promise<void> {
    f.clock.advance(ms - 1);
    await turns(10);
    expect(f.entries).toHaveLength(1);
    f.clock.advance(1);
    await f.entry(2);
  }

  it('pauses the queue for every process until the delay has passed, and uses no attempt', async () => {
    (await f.entry(1)).reject(new RateLimited(new Response(null, { headers: { 'retry-after': '5' } })));
    expect(await f.inState(id, 'ready')).toMatchObject({ attempts: 0, error: null });
    expect(await f.queue.queues()).toMatchObject([{ queue: 'default', paused: true, pausedUntil: f.clock.wallMs() + 5000, ready: 2 }]);
    expect(await f.storage.claim({ queue: 'default', limit: 1, owner: 'other', leaseMs: 1000 })).toEqual([]);
    await expectHeldFor(5000);
    (await f.entry(2)).resolve();
    expect((await f.entry(3)).job.id).toBe(id);
  });

  it('is reported in a heartbeat at once, and no longer after the delay has passed', async () => {
    const reported = async () => (await f.queue.fleet.processes())[0]?.rateLimits;
    (await f.entry(1)).reject(new RateLimited(2000));
    await until(async () => (await reported()) !== undefined, 'the rate limit is reported');
    expect(await reported()).toEqual({ default: 2000 });
    f.clock.advance(6000);
    await until(async () => (await reported()) === undefined, 'the rate limit is no longer reported');
  });

  it('does not hold other queues, and lets an operator resume the queue', async () => {
    (await f.entry(1)).reject(new RateLimited(60_000));
    await f.inState(id, 'ready');
    await f.enqueue('job', { queue: 'other' });
    expect((await f.entry(2)).job.queue).toBe('other');
    await f.queue.resume('default');
    expect((await f.entry(3)).job.queue).toBe('default');
  });

  it('holds this process for the whole time if the pause cannot be stored', async () => {
    f.storage.pause = () => Promise.reject(new OrchdError('storage_unavailable', 'down'));
    (await f.entry(1)).reject(new RateLimited(5000));
    await f.inState(id, 'delayed');
    await expectHeldFor(5000);
    expect(f.logged.join()).toContain('only this process waits');
  });

  it('releases the jobs of a claim that was on its way', async () => {
    const first = await f.entry(1);
    const claim = f.storage.claim.bind(f.storage);
    let deliver: (() => void) | undefined;
    f.storage.claim = (request) => claim(request).then((jobs) => new Promise((resolve) => (deliver = () => resolve(jobs))));
    f.pool.setWorkers('default', 2);
    await until(() => deliver !== undefined, 'the claim');
    f.storage.claim = claim;
    first.reject(new RateLimited(5000));
    await f.inState(id, 'ready');
    deliver!();
    await until(async () => (await f.storage.counts()).ready === 2, 'the release');
    await expectHeldFor(5000);
  });
});

describe('a job that is rate limited again and again', () => {
  let f: PoolFixture;
  beforeEach(async () => (f = await PoolFixture.create({ workers: 1 })));
  afterEach(() => f.close());

  /** Resolves with how long the job waits after each of its first deliveries, which is 0 if only the pause holds it. */
  async function delays(deliveries: number, handler: Parameters<PoolFixture['registry']['register']>[1]): Promise<number[]> {
    f.registry.register('sync', handler);
    const id = await f.enqueue('sync', { priority: 9 });
    f.pool.start();
    const waits: number[] = [];
    for (let releases = 1; releases <= deliveries; releases++) {
      f.clock.advance(Math.max(waits.at(-1) ?? 0, 1000));
      await until(async () => (await f.record(id)).releases === releases, `release ${releases}`);
      const { state, runAt } = await f.record(id);
      waits.push(state === 'delayed' ? runAt - f.clock.wallMs() : 0);
    }
    return waits;
  }

  it('waits longer than the pause from its fifth refusal, so that other jobs run', async () => {
    f.handle('other');
    const other = await f.enqueue('other', { delayMs: 1500 });
    expect(await delays(5, () => Promise.reject(new RateLimited(1000)))).toEqual([0, 0, 0, 0, 2000]);
    f.clock.advance(1000);
    expect((await f.entry(1)).job.id).toBe(other);
  });

  it('doubles the extra wait up to an hour, even if it saves the same cursor each time', async () => {
    const waits = await delays(18, (_job, ctx) => ctx.save(1).then(() => Promise.reject(new RateLimited(1000))));
    expect([...waits.slice(4, 7), ...waits.slice(-2)]).toEqual([2000, 3000, 5000, 3_601_000, 3_601_000]);
  });

  it('is not delayed while it makes progress', async () => {
    expect(await delays(7, (job, ctx) => ctx.save(job.starts).then(() => Promise.reject(new RateLimited(1000))))).toEqual(Array(7).fill(0));
  });

  it('counts anew after another outcome', async () => {
    const waits = await delays(9, ({ starts }) => Promise.reject(starts === 4 ? new SnoozeJob(500) : new RateLimited(1000)));
    expect(waits).toEqual([0, 0, 0, 500, 0, 0, 0, 0, 2000]);
  });

  it('backs off on a storage that cannot save values', async () => {
    f.storage.capabilities = { ...f.storage.capabilities, steps: false };
    const waits = await delays(7, ({ starts }) => Promise.reject(starts === 2 ? new SnoozeJob(500) : new RateLimited(1000)));
    expect(waits).toEqual([0, 500, 0, 0, 0, 0, 2000]);
  });

  type Handler = Parameters<PoolFixture['registry']['register']>[1];
  const refuse: Handler = () => Promise.reject(new RateLimited(1000));

  /** Delivers the job once, in a new worker pool that shares only the storage with the earlier ones. */
  async function deliverElsewhere(id: string, handler: Handler): Promise<void> {
    const registry = new HandlerRegistry();
    registry.register('sync', handler);
    const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
    const pool = new WorkerPool(f.storage, registry, { clock: f.clock, log, onDelivered: () => pool.setWorkers('default', 0) });
    const { starts } = await f.record(id);
    f.clock.advance(1000);
    pool.start();
    await until(async () => (await f.record(id)).starts > starts && pool.isQuiet, 'the delivery');
    await pool.finish();
  }

  async function releaseUnrun(): Promise<void> {
    f.clock.advance(1000);
    await f.storage.release((await f.storage.claim({ queue: 'default', limit: 1, owner: 'other', leaseMs: 1000 }))[0]!);
  }

  it.each<[string, string, (id: string) => Promise<unknown>]>([
    ['nothing', 'delayed', async () => undefined],
    ['a claim that is released before it runs', 'delayed', releaseUnrun],
    ['a snooze', 'ready', (id) => deliverElsewhere(id, () => Promise.reject(new SnoozeJob(10)))],
    ['a sleep', 'ready', (id) => deliverElsewhere(id, (_job, ctx) => ctx.sleep('a', 10))],
    ['a failure', 'ready', (id) => deliverElsewhere(id, () => Promise.reject(new Error('no')))],
    ['a retry', 'ready', (id) => f.queue.cancel(id).then(() => f.queue.retry(id))],
  ])('counts across processes, so that with %s before the fifth refusal the job is %s', async (_, state, between) => {
    const id = await f.enqueueRaw({ type: 'sync', backoff: { baseMs: 10, capMs: 10 } });
    for (let i = 0; i < 4; i++) await deliverElsewhere(id, refuse);
    await between(id);
    await deliverElsewhere(id, refuse);
    expect((await f.record(id)).state).toBe(state);
  });
});

describe('RateLimited in a thread', () => {
  it('keeps a job that is waiting for the thread from starting', async () => {
    const f = await SandboxFixture.create({ workers: 2, threads: 1 });
    try {
      const source = `import { appendFileSync, existsSync } from 'node:fs';
        export function handle(job) {
          appendFileSync(job.payload.calls, 'x');
          while (!existsSync(job.payload.gate));
          throw Object.assign(new Error(), { [Symbol.for('orchd.verdict')]: { verb: 'rateLimit', inMs: 600000 } });
        }`;
      f.handler('job', source);
      // With an inline handler in the queue, the pool claims more jobs than it has threads.
      f.registry.register('inline', () => undefined);
      const job = { type: 'job', payload: { calls: f.file('calls'), gate: f.file('gate') } };
      await f.queue.enqueueMany([job, job]);
      await f.until(
        () => f.pool.snapshot().workers.busy === 2,
        () => 'both claims',
      );
      f.touch('gate');
      await f.until(
        async () => (await f.queue.queues()).some(({ paused, ready }) => paused && ready === 2),
        () => 'the pause',
      );
      expect(readFileSync(f.file('calls'), 'utf8')).toBe('x');
    } finally {
      await f.close();
    }
  });
});
