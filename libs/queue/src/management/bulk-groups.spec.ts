import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { QueueService } from '../queue.service.js';
import type { BulkAction, BulkActionError, BulkOptions, BulkReport } from './bulk-types.js';

const HOUR_MS = 3_600_000;
const MAILS = { type: 'mail' };

let storage: MemoryStorageAdapter;
let queue: QueueService;
/** The jobs that a worker has found after a page. */
let started: string[];

beforeEach(async () => {
  storage = new MemoryStorageAdapter({ clock: new ManualClock() });
  await storage.open();
  queue = new QueueService(storage, new HandlerRegistry());
  started = [];
});
afterEach(() => storage.close());

const claim = () => storage.claim({ queue: 'default', limit: 10_000, owner: 'test', leaseMs: HOUR_MS, waitMs: 0 });
const idsOf = (key: string, length: number): string[] => Array.from({ length }, (_, i) => `${key}-${1000 + i}`);

/** Fills groups with a limit of 1, whose first jobs then await a retry. With `retryInMs: null`, those jobs keep running. */
async function block(keys: string[], size: number, retryInMs: number | null = HOUR_MS): Promise<void> {
  await queue.enqueueMany(keys.flatMap((key) => idsOf(key, size).map((id) => ({ ...MAILS, id, group: { key, limit: 1 } }))));
  for (const job of await claim()) if (retryInMs !== null) await storage.nack(job, { code: 'failed', message: 'down' }, { retryInMs });
}

/** Runs one page of an action, as a step over HTTP does, and then lets a worker claim. */
async function step(action: BulkAction, options: BulkOptions = {}): Promise<BulkReport> {
  const stop = new AbortController();
  const report = await queue.bulk(action, MAILS, { ...options, signal: stop.signal, onPage: () => stop.abort() });
  started.push(...(await claim()).map(({ id }) => id));
  return report;
}

async function inSteps(action: BulkAction, options: BulkOptions = {}) {
  const counts: number[] = [];
  let { limit, cursor } = options;
  for (let skipped = 0; ;) {
    const report = await step(action, { ...options, limit, cursor, asOf: await storage.wallTime() });
    counts.push(report.count);
    skipped += report.skipped;
    if (report.nextCursor === null) return { counts, skipped, cursorAtLimit: report.cursorAtLimit };
    cursor = report.nextCursor;
    if (limit !== undefined) limit -= report.count;
  }
}

describe.each(['cancel', 'delete'] as const)('a bulk %s of a blocked group', (action) => {
  it('frees the slot after its last page', async () => {
    await block(['a'], 1201);
    const ids: string[] = [];
    const progress: string[] = [];
    const onProgress: BulkOptions['onProgress'] = ({ count, total }) => progress.push(`${count}/${total}`);
    await queue.bulk(action, MAILS, { onPage: (page) => ids.push(...page), onProgress });
    expect(ids).toEqual([...idsOf('a', 1201).slice(1), 'a-1000']);
    expect(progress).toEqual(['499/1201', '999/1201', '1200/1201', '1201/1201']);
  });

  it.each([undefined, 1800])('starts no job in steps, with the limit %s', async (limit) => {
    await block(['a', 'b', 'c'], 600);
    expect(await inSteps(action, { limit })).toMatchObject({ counts: [499, 499, 499, 300, 3], skipped: 0 });
    expect([started, await queue.counts('default', ['delayed'])]).toEqual([[], { delayed: 0 }]);
  });

  it('takes the lowest ids under a limit, and continues after them', async () => {
    await block(['a', 'b'], 600);
    const { counts, cursorAtLimit } = await inSteps(action, { limit: 600 });
    expect([counts, cursorAtLimit]).toEqual([[499, 100, 1], 'a-1599']);
    expect((await inSteps(action, { cursor: cursorAtLimit })).counts).toEqual([499, 100, 1]);
    expect(started).toEqual([]);
  });
});

describe('the holder of a slot', () => {
  it.each([false, true])('is asked to stop last if it is running (children: %s)', async (children) => {
    await block(['a'], 600, null);
    const first = await step('cancel', { children });
    expect([first.count, (await storage.get('a-1000'))!.cancelRequested]).toEqual([499, false]);
    expect((await inSteps('cancel', { cursor: first.nextCursor! })).counts).toEqual([100, 1]);
    expect(await storage.get('a-1000')).toMatchObject({ cancelRequested: true });
  });

  it('is asked to stop after the rest of the last page', async () => {
    await block(['a'], 3, null);
    const ids: string[] = [];
    await queue.bulk('cancel', MAILS, { onPage: (page) => ids.push(...page) });
    expect(ids).toEqual(['a-1001', 'a-1002', 'a-1000']);
  });

  it('does not wait if it is due within three seconds', async () => {
    await block(['a'], 600, 3000);
    expect((await inSteps('cancel')).counts).toEqual([500, 100]);
  });

  it('does not wait if only jobs of its own page wait for its slot', async () => {
    await block(idsOf('tenant', 60), 10);
    expect([(await inSteps('cancel')).counts, started]).toEqual([[500, 100], []]);
  });

  it('waits if more groups are blocked than the storage lists', async () => {
    await block(idsOf('tenant', 200), 7);
    const { counts } = await inSteps('cancel');
    expect([counts.reduce((sum, count) => sum + count), started]).toEqual([1400, []]);
  });

  it('is cancelled although it has started in the meantime', async () => {
    await block(['a'], 600);
    const { nextCursor } = await step('cancel');
    await queue.runNow('a-1000');
    expect((await inSteps('cancel', { cursor: nextCursor! })).counts).toEqual([100, 1]);
    expect([started, (await storage.get('a-1000'))!.cancelRequested]).toEqual([['a-1000'], true]);
  });

  it('leaves its share of the limit to another job if it has changed in the meantime', async () => {
    await block(['a'], 700);
    const { nextCursor } = await step('cancel', { limit: 600 });
    await queue.cancel('a-1000');
    expect(await inSteps('cancel', { cursor: nextCursor!, limit: 101 })).toMatchObject({ counts: [100, 0, 1], cursorAtLimit: 'a-1600' });
  });

  it('is not lost if the storage fails part-way', async () => {
    await block(['a'], 600);
    const list = storage.list.bind(storage);
    jest.spyOn(storage, 'list').mockImplementationOnce(list).mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
    const { report } = (await queue.bulk('cancel', MAILS).catch((error: unknown) => error)) as BulkActionError;
    const position = { asOf: report.asOf, cursor: report.nextCursor! };
    for (const dryRun of [true, false]) expect(await queue.bulk('cancel', MAILS, { ...position, dryRun })).toMatchObject({ count: 101 });
  });

  it('does not make the action count a skipped job twice', async () => {
    await block(['a'], 1, null);
    await queue.cancel('a-1000');
    await block(['b'], 600);
    expect(await inSteps('cancel')).toMatchObject({ counts: [498, 101, 1], skipped: 1 });
  });
});

it.each(['a~', 'a~x~~b', 'a~1~~', 'a b~1~~c', 'a~1~b~c~d'])('rejects the cursor %s', async (cursor) => {
  await expect(queue.bulk('cancel', MAILS, { cursor, asOf: 0 })).rejects.toMatchObject({ field: 'cursor' });
});
