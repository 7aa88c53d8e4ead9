import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../../handler/handler.registry.js';
import { silentLog } from '../../logging/log.js';
import { WorkerPool } from '../../worker-pool.js';
import type { WorkerPoolOptions } from '../pool-options.js';
import { FaultyStorage, turns } from '../pool.fixture.js';
import { ClockWatch } from './clock-watch.js';

const HOUR_MS = 3_600_000;
let warnings: string[];
const log = { ...silentLog, warn: (message: string) => warnings.push(message) };

beforeEach(() => {
  warnings = [];
});

describe('ClockWatch', () => {
  let clock: ManualClock;
  let watch: ClockWatch;
  let calls: number;

  async function start(read: () => number): Promise<void> {
    clock = new ManualClock();
    calls = 0;
    const wallTime = async (): Promise<number> => {
      calls++;
      return read();
    };
    watch = new ClockWatch({ clock, log, random: () => 0 }, { wallTime });
    watch.start();
    await turns();
  }

  async function pass(ms: number): Promise<void> {
    clock.advance(ms);
    await turns();
  }

  afterEach(() => watch.stop());

  it.each([
    [-2 * HOUR_MS, /120 minutes behind the clock of this process.* too late/],
    [45_000, /45 seconds ahead of the clock of this process.* too early/],
  ])('reports a difference of %d ms and its effect', async (offsetMs, message) => {
    await start(() => clock.wallMs() + offsetMs);
    expect(warnings).toEqual([expect.stringMatching(message)]);
  });

  it.each([-30_000, 30_000])('tolerates a difference of %d ms', async (offsetMs) => {
    await start(() => clock.wallMs() + offsetMs);
    expect({ calls, warnings }).toEqual({ calls: 1, warnings: [] });
  });

  it('does not mistake a slow request or a slow reply for a wrong clock', async () => {
    await start(() => {
      clock.advance(HOUR_MS);
      const readAt = clock.wallMs();
      clock.advance(HOUR_MS);
      return readAt;
    });
    expect({ calls, warnings }).toEqual({ calls: 1, warnings: [] });
  });

  it('calls the storage rarely, but at the first tick after a sleep', async () => {
    let offsetMs = 0;
    await start(() => clock.wallMs() + offsetMs);
    await pass(590_000);
    expect(calls).toBe(1);
    clock.jumpWall(HOUR_MS);
    offsetMs = -HOUR_MS;
    await pass(10_000);
    expect(warnings).toEqual([expect.stringContaining('60 minutes behind')]);
  });

  it('warns again only after the clocks have agreed', async () => {
    let offsetMs = HOUR_MS;
    await start(() => clock.wallMs() + offsetMs);
    const counts: number[] = [];
    for (offsetMs of [HOUR_MS, 0, HOUR_MS]) {
      clock.jumpWall(HOUR_MS);
      await pass(10_000);
      counts.push(warnings.length);
    }
    expect(counts).toEqual([1, 1, 2]);
  });

  it('repeats a failed call at the next tick, and does not log the failure', async () => {
    await start(() => {
      if (calls === 1) throw new Error('the server is down');
      return clock.wallMs() - HOUR_MS;
    });
    await pass(10_000);
    expect(warnings).toEqual([expect.stringContaining('60 minutes behind')]);
  });
});

describe('a worker pool whose storage has another time', () => {
  async function clockWarnings(storage: MemoryStorageAdapter, options: WorkerPoolOptions = {}): Promise<string[]> {
    await storage.open();
    const pool = new WorkerPool(storage, new HandlerRegistry(), { log, ...options });
    pool.start();
    await pool.finish();
    await storage.close();
    return warnings.filter((warning) => warning.includes('clock'));
  }

  function sharedStorage(): FaultyStorage {
    const storage = new FaultyStorage();
    storage.share();
    storage.wallTime = () => Promise.resolve(0);
    return storage;
  }

  afterEach(() => {
    jest.useRealTimers();
    jest.restoreAllMocks();
  });

  it('warns at its start if the storage is shared', async () => {
    expect(await clockWarnings(sharedStorage())).toEqual([expect.stringContaining('reads 1970-01-01T00:00:00.000Z')]);
  });

  it('does not warn if the storage is in this process', async () => {
    expect(await clockWarnings(new MemoryStorageAdapter({ clock: new ManualClock() }))).toEqual([]);
  });

  it('does not warn if a test supplies its clock', async () => {
    expect(await clockWarnings(sharedStorage(), { clock: new ManualClock() })).toEqual([]);
  });

  it.each<[string, () => unknown]>([
    ['fake timers', () => jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate'] })],
    ['a spy on Date.now', () => jest.spyOn(Date, 'now')],
  ])('does not warn under %s', async (_name, fake) => {
    fake();
    expect(await clockWarnings(sharedStorage())).toEqual([]);
  });
});
