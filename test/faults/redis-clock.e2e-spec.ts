import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { add, eventually, FAILED, Namespace, newJob, take } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { C_COMPILER, ClockShim, describeWith } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';

const LEASE_MS = 60_000;
const SHORT_LEASE_MS = 500;
const HOUR_S = 3600;

describeWith([REDIS, C_COMPILER], 'Redis with its clock set', () => {
  let folder: string;
  let clock: ClockShim;
  let server: RedisServer;
  let space: Namespace;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'orchd-clock-'));
    clock = new ClockShim(folder);
    server = await RedisServer.startWith(clock.env);
  });

  afterAll(async () => {
    await server.stop();
    rmSync(folder, { recursive: true });
  });

  beforeEach(() => {
    space = new Namespace(server);
  });

  afterEach(async () => {
    await space.dispose();
  });

  it('forward: live workers keep their jobs whichever process reaps, and a dead worker loses them one lease later (R7, R8)', async () => {
    clock.setAhead(0);
    const { adapter } = await space.opened();
    const other = (await space.opened()).adapter;
    for (const id of ['living', 'dead']) await add(adapter, { id });
    const [living] = await take(adapter, 1, LEASE_MS);
    // This lease must outlast the next two calls, even if the disk stalls.
    await take(adapter, 1, 10 * SHORT_LEASE_MS);
    for (const reaper of [adapter, other]) expect(await reaper.reap(100)).toBe(0);
    clock.setAhead(HOUR_S);
    for (const reaper of [adapter, other, adapter]) await reaper.reap(100);
    expect(await adapter.extend([{ lease: living! }], LEASE_MS)).toEqual(['held']);
    await eventually(async () => {
      await other.reap(100);
      expect(await adapter.get('dead')).toMatchObject({ state: 'ready', requeues: 1 });
    });
    expect(await adapter.get('living')).toMatchObject({ state: 'active', requeues: 0 });
    expect(space.warnings).toContain('the Redis clock jumped');
  });

  it('forward, before any process has scanned for dead workers: a live worker keeps its job (R7)', async () => {
    clock.setAhead(0);
    const { adapter } = await space.opened();
    await add(adapter, { id: 'living' });
    const [living] = await take(adapter, 1, LEASE_MS);
    clock.setAhead(HOUR_S);
    expect(await adapter.reap(100)).toBe(0);
    expect(await adapter.extend([{ lease: living! }], LEASE_MS)).toEqual(['held']);
  });

  it('back: recovers the job of a dead worker after the rest of its lease (R9)', async () => {
    clock.setAhead(HOUR_S);
    const { adapter } = await space.opened();
    await add(adapter, { id: 'dead' });
    await take(adapter, 1, SHORT_LEASE_MS);
    await adapter.reap(100);
    clock.setAhead(0);
    await eventually(async () => {
      await adapter.reap(100);
      expect(await adapter.get('dead')).toMatchObject({ state: 'ready', requeues: 1 });
    });
  });

  it('back while no process was running: still recovers the jobs that were active (R9)', async () => {
    clock.setAhead(HOUR_S);
    const gone = await space.opened();
    await add(gone.adapter, { id: 'dead' });
    await take(gone.adapter, 1, SHORT_LEASE_MS);
    await gone.adapter.close();
    clock.setAhead(0);
    const { adapter } = await space.opened();
    await add(adapter, { id: 'living' });
    await take(adapter, 1, SHORT_LEASE_MS);
    await eventually(async () => {
      await adapter.reap(100);
      expect(await adapter.get('dead')).toMatchObject({ state: 'ready', requeues: 1 });
    });
  });

  it('forward, then back while no process was running: recovers jobs whose leases had been shifted (R9)', async () => {
    clock.setAhead(0);
    const gone = await space.opened();
    await add(gone.adapter, { id: 'dead' });
    await take(gone.adapter, 1, SHORT_LEASE_MS);
    await gone.adapter.reap(100);
    clock.setAhead(HOUR_S);
    await gone.adapter.reap(100);
    const last = await space.opened(); // Its probe writes a timestamp while the clock is ahead.
    for (const { adapter } of [gone, last]) await adapter.close();
    clock.setAhead(0);
    const { adapter } = await space.opened();
    await eventually(async () => {
      await adapter.reap(100);
      expect(await adapter.get('dead')).toMatchObject({ state: 'ready', requeues: 1 });
    });
  });

  it('back: a new job waits no longer than its delay, while a runAt job waits for its timestamp (R9)', async () => {
    clock.setAhead(HOUR_S);
    const { adapter } = await space.opened();
    await add(adapter, { id: 'delay', delayMs: 1000 });
    await add(adapter, { id: 'instant', runAt: Date.now() + HOUR_S * 1000 + 1000 });
    clock.setAhead(0);
    await adapter.reap(100);
    const [job] = await adapter.claim({ queue: 'default', limit: 2, owner: 'test', leaseMs: LEASE_MS, waitMs: 20_000 });
    expect(job).toMatchObject({ id: 'delay' });
    expect(await adapter.get('instant')).toMatchObject({ state: 'delayed' });
  });

  it('back: a new job waits no longer than its delay, however many other jobs there are (R9)', async () => {
    clock.setAhead(HOUR_S);
    const { adapter } = await space.opened();
    for (let i = 0; i < 10; i++) await adapter.enqueue(Array.from({ length: 5000 }, () => newJob({ queue: 'others' })));
    await add(adapter, { id: 'delay', delayMs: 1000 });
    clock.setAhead(0);
    await adapter.reap(100);
    const [job] = await adapter.claim({ queue: 'default', limit: 2, owner: 'test', leaseMs: LEASE_MS, waitMs: 5000 });
    expect(job).toMatchObject({ id: 'delay' });
  });

  it('back: a retry waits no longer than its backoff (R9)', async () => {
    clock.setAhead(HOUR_S);
    const { adapter } = await space.opened();
    await add(adapter, { id: 'failed' });
    const [failed] = await take(adapter);
    await adapter.reap(100);
    await adapter.nack(failed!, FAILED, { retryInMs: 1000 });
    clock.setAhead(0);
    await adapter.reap(100);
    const [again] = await adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS, waitMs: 20_000 });
    expect(again).toMatchObject({ id: 'failed', attempts: 1 });
  });
});
