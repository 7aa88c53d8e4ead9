import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage/core';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import type { Log } from '../logging/log.js';
import { FigureRecorder, MINUTE_MS, namePrefix } from './figure-recorder.js';
import { Fleet } from './fleet.js';
import { HistoryWriter } from './history-writer.js';

const MAIL = { queue: 'default', type: 'mail' };
const log = { warn: () => undefined } as unknown as Log;
const sum = (values: readonly number[] = []): number => values.reduce((a, b) => a + b, 0);

let clock: ManualClock;
let storage: MemoryStorageAdapter;

beforeEach(async () => {
  clock = new ManualClock(Date.UTC(2026, 0, 1));
  storage = new MemoryStorageAdapter({ clock });
  await storage.open();
});

afterEach(() => storage.close());

function start(): { figures: FigureRecorder; stop: () => Promise<unknown>; kill: () => Promise<void> } {
  const figures = new FigureRecorder(storage, clock);
  const writer = new HistoryWriter({ clock, log, random: () => 0 }, storage, figures);
  figures.markStarted();
  writer.start();
  const kill = () => Promise.all([writer.stop(), figures.close()]).then(loseFigures);
  return { figures, kill, stop: () => Promise.all([writer.close(), figures.close()]) };
}

async function pass(minutes: number): Promise<void> {
  clock.advance(minutes * MINUTE_MS);
  await new Promise(setImmediate);
}

const reader = (): Fleet => new Fleet(storage, clock, new FigureRecorder(storage, clock));

async function expectDone(jobs: number): Promise<void> {
  for (const range of ['day', 'week'] as const) expect(sum((await reader().activity(undefined, { range })).done)).toBe(jobs);
}

/** Does what a restart of the WAL or a move does. */
async function loseFigures(): Promise<void> {
  for (const { name } of await storage.listRecords('figures')) await storage.changeRecord({ kind: 'figures', name, text: null });
}

it('counts each run once with several writers whose writes have unknown outcomes', async () => {
  const change = storage.changeRecord.bind(storage);
  let writes = 0;
  jest.spyOn(storage, 'changeRecord').mockImplementation(async (record) => {
    if (record.kind !== 'history' || ++writes % 5 > 1) return change(record);
    if (writes % 5 === 0) await change(record);
    throw new OrchdError('outcome_unknown', 'the connection was lost');
  });
  const processes = [start(), start(), start()];
  for (let minute = 1; minute <= 130; minute++) {
    for (const { figures } of processes) figures.ran(MAIL, 'done', 1);
    await pass(1);
    await expectDone(3 * minute);
  }
});

it('does not let a delayed write replace the newer sum of another writer', async () => {
  const change = storage.changeRecord.bind(storage);
  let deliver: (() => void) | undefined;
  jest.spyOn(storage, 'changeRecord').mockImplementation(async (record) => {
    if (record.kind === 'history' && !deliver) await new Promise<void>((resolve) => (deliver = resolve));
    return change(record);
  });
  start();
  const { figures } = start();
  for (let minute = 0; minute < 5; minute++) {
    figures.ran(MAIL, 'done', 1);
    await pass(1);
  }
  await pass(4);
  deliver!();
  await pass(0);
  await loseFigures();
  await expectDone(5);
});

it('keeps the last minutes across a restart, also for a worker that outlives it', async () => {
  const [service, worker] = [start(), new FigureRecorder(storage, clock)];
  worker.ran(MAIL, 'done', 1);
  await pass(0.1);
  service.figures.ran(MAIL, 'done', 1);
  await service.stop();
  await loseFigures();
  await expectDone(2);
  start();
  worker.ran(MAIL, 'done', 1);
  await pass(0.1);
  await expectDone(3);
  await pass(4);
  await loseFigures();
  await expectDone(3);
  expect(await storage.listRecords('history', { prefix: 'copy.' })).toEqual([]);
});

it.each(['hour', 'day', 'week'] as const)('narrows the %s to a queue and a type', async (range) => {
  const { figures } = start();
  figures.ran(MAIL, 'done', 10, 7);
  figures.ran(MAIL, 'failed', 400);
  figures.died(MAIL);
  figures.ran({ ...MAIL, queue: 'bulk' }, 'done', 9000);
  figures.ran({ ...MAIL, type: 'report' }, 'done', 9000);
  await pass(range === 'hour' ? 5 : 120);
  const activity = await reader().activity('default', { range, type: 'mail' });
  const i = (Date.UTC(2026, 0, 1) - activity.from) / activity.periodMs;
  const { done, failed, died, longestWaitMs, p50Ms, p95Ms, starts, known } = activity;
  expect([done, failed, died, longestWaitMs, p50Ms, p95Ms, starts, known].map((series) => series[i])).toEqual([
    1,
    1,
    1,
    7,
    10,
    500,
    1,
    true,
  ]);
  expect([p50Ms[i - 1], known[i - 1]]).toEqual([null, false]);
  expect(activity).toMatchObject({ knownFrom: Date.UTC(2026, 0, 1), allQueues: ['bulk', 'default'], allTypes: ['mail', 'report'] });
});

it('keeps the endings and the mean in the sums, and leaves runs without a stored time out of the mean', async () => {
  const { figures } = start();
  const minute = clock.wallMs() / MINUTE_MS;
  const rows = [{ ...MAIL, done: 5, failed: 0, died: 0, longestWaitMs: 0, runs: { 3: 5 } }];
  await storage.changeRecord({ kind: 'figures', name: `${namePrefix(minute)}.old.0`, text: JSON.stringify({ minute, rows }) });
  for (const ms of [2100, 4801]) figures.ran(MAIL, 'done', ms);
  for (const isDeliberate of [true, false]) figures.died(MAIL, isDeliberate);
  figures.undone(MAIL, 'a bug');
  figures.dropped(MAIL, 'expired');
  await pass(15);
  await loseFigures();
  expect(await reader().endings()).toEqual({ done: 7, died: 2, discarded: 1, undone: 1, expired: 1 });
  expect((await reader().activity(undefined, { range: 'day' })).meanMs.slice(-2)).toEqual([3450.5, null]);
});

it('stores rows with the longest names and errors', async () => {
  const { figures, stop } = start();
  for (let i = 0; i < 100; i++) {
    const job = { id: 'i'.repeat(128), queue: 'q'.repeat(64), type: String(i).padEnd(128, 't') };
    for (let ms = 1 / 3; ms < 1e8; ms *= 2) figures.ran(job, 'failed', ms);
    figures.undone(job, '"'.repeat(5000));
  }
  await stop();
  expect(await reader().recentEndings()).toHaveLength(100);
});

it('keeps the hour of other processes on the WAL', async () => {
  Object.assign(storage, { capabilities: { ...storage.capabilities, kind: 'wal', shared: true } });
  const [service, worker] = [start(), new FigureRecorder(storage, clock)];
  worker.died(MAIL);
  await worker.close();
  await pass(10);
  const writes = jest.spyOn(storage, 'changeRecord');
  await service.stop();
  expect(writes.mock.calls.flat().filter(({ name }) => worker.wrote(name))).toMatchObject([
    { kind: 'figures', durable: true, ttlMs: 51 * MINUTE_MS },
  ]);
});

it('adds up the usual runs once a minute', async () => {
  const fleet = reader();
  const seen = [];
  for (let i = 0; i < 3; i++) {
    fleet.figures.ran(MAIL, 'done', 1);
    seen.push((await fleet.usualRuns()).get('mail')!.runs);
    await pass(0.5);
  }
  expect(seen).toEqual([1, 1, 3]);
});

it('rejects an unknown range', async () => {
  await expect(reader().activity(undefined, { range: 'year' as 'day' })).rejects.toMatchObject({ field: 'range' });
});

it('writes each period once while it is idle', async () => {
  const { figures } = start();
  const writes = jest.spyOn(storage, 'changeRecord');
  for (let minute = 0; minute < 60; minute++) {
    figures.markPresent();
    await pass(1);
  }
  expect(writes.mock.calls.filter(([{ kind }]) => kind === 'history')).toHaveLength(4 + 1);
});

it('keeps the totals of more types than fit in a record, and skips malformed figures', async () => {
  const { figures } = start();
  await storage.changeRecord({ kind: 'figures', name: 'bad', text: JSON.stringify({ minute: clock.wallMs() / MINUTE_MS, rows: [null] }) });
  for (let i = 0; i < 1000; i++) figures.ran({ ...MAIL, type: String(i).padEnd(100, 'x') }, 'done', 1);
  await pass(5);
  await loseFigures();
  await expectDone(1000);
});

it('keeps a week of 20 types in under 1 MB while processes come and go', async () => {
  for (let quarter = 0; quarter < 8 * 96; quarter += quarter < 7 * 96 ? 4 : 1) {
    const { figures, stop } = start();
    for (let i = 0; i < 20; i++) figures.ran({ ...MAIL, type: `send-order-confirmation-${i}` }, 'done', 1e8, 1e6);
    await stop();
    await pass(quarter < 7 * 96 ? 60 : 15);
  }
  expect(sum((await storage.listRecords('history')).map(({ text }) => text.length))).toBeLessThan(1_000_000);
  expect(sum((await reader().activity(undefined, { range: 'week' })).starts)).toBe(143 + 96);
}, 60_000);

it('reports the median of each type in each period, which shows that a rare type has become slower', async () => {
  const { figures } = start();
  for (const ms of [500, 5000]) {
    for (let i = 0; i < 30; i++) figures.ran(MAIL, 'done', 10);
    figures.ran({ ...MAIL, type: 'invoice' }, 'done', ms);
    await pass(15);
  }
  const { p95Ms, types } = await reader().activity(undefined, { range: 'day' });
  expect(p95Ms.slice(-3)).toEqual([10, 10, null]);
  expect(types[1]!.p50MsByPeriod!.slice(-3)).toEqual([500, 5000, null]);
});

describe('incomplete periods', () => {
  async function idle({ figures }: ReturnType<typeof start>, minutes: number): Promise<void> {
    for (let minute = 0; minute < minutes; minute++) {
      figures.markPresent();
      await pass(0.5);
      await pass(0.5);
    }
  }

  /** Returns the first minutes of the incomplete periods of the day and the week, counted from the start of the test. */
  function incomplete(): Promise<number[][]> {
    const read = async (range: 'day' | 'week'): Promise<number[]> => {
      const { incomplete: flags = [], from, periodMs } = await reader().activity(undefined, { range });
      return flags.flatMap((flag, period) => (flag ? (from + period * periodMs - Date.UTC(2026, 0, 1)) / MINUTE_MS : []));
    };
    return Promise.all([read('day'), read('week')]);
  }

  it.each([
    ['within a period', 80, 0, [[75], [60]]],
    [
      'at the start of a period',
      120.5,
      0,
      [
        [105, 120],
        [60, 120],
      ],
    ],
    [
      'before a long outage',
      80,
      180,
      [
        [75, 255],
        [60, 240],
      ],
    ],
  ])('marks a crash %s, at once and after the figures have expired', async (_, crashAt, downMinutes, expected) => {
    const crashed = start();
    await idle(crashed, Math.floor(crashAt));
    await pass(crashAt % 1);
    await crashed.kill();
    await pass(downMinutes);
    const restarted = start();
    for (const minutes of [1, 1, 3, 120]) {
      await idle(restarted, minutes);
      expect(await incomplete()).toEqual(expected);
    }
  });

  it('marks no period for a clean restart across its start', async () => {
    const stopped = start();
    await idle(stopped, 59);
    stopped.figures.markPresent();
    await pass(0.9);
    await stopped.stop();
    await pass(0.2);
    const restarted = start();
    for (const minutes of [1, 1, 3, 120]) {
      await idle(restarted, minutes);
      expect(await incomplete()).toEqual([[], []]);
    }
  });

  it('marks no period for a first start, idle workers or a clean restart', async () => {
    await pass(7);
    for (const minutes of [2, 50, 70, 5]) {
      const service = start();
      await idle(service, minutes);
      expect(await incomplete()).toEqual([[], []]);
      await service.stop();
    }
    expect((await reader().activity(undefined, { range: 'week' })).knownFrom).toBe(Date.UTC(2026, 0, 1, 0, 7));
  });
});
