// Every bulk action runs while workers take the jobs that it has listed. The handlers keep a ledger, which the final states must match.
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import type { JobState, StorageSettings } from '@orchd/storage';
import { setImmediate } from 'node:timers/promises';
import { createQueue, type CreateQueueOptions, type Queue, type WorkflowContext } from '../../libs/queue/src/standalone/index.js';
import type { BulkAction, BulkOptions } from '../../libs/queue/src/management/bulk-types.js';
import { describeQueues } from '../harness/every-storage.js';
import { byTier, eventually, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const JOBS = 60;
const WORKERS = 8;
/** The workers start at least this many of the listed jobs before the storage receives the action's first change. */
const TAKEN = 12;
const HOUR_MS = 3_600_000;
const ignore = (): void => undefined;
const SILENT = { error: ignore, warn: ignore, debug: ignore };
const STORAGE_CALLS = { cancel: 'cancel', delete: 'deleteJob', run: 'promote', retry: 'redrive' } as const;

const queues: Queue[] = [];
// Hooks run in the order of their definition, and the queues must close before the fixture deletes their directory.
afterEach(async () => {
  jest.restoreAllMocks();
  for (const queue of queues.splice(0).reverse()) await queue.close();
});
const orchd = new ServiceFixture();

async function open(options: CreateQueueOptions): Promise<Queue> {
  const queue = await createQueue({ shutdownGraceMs: 0, log: SILENT, ...options });
  queues.push(queue);
  return queue;
}

/** The jobs of one bulk action, and the ledger of their handler. */
class Round {
  readonly ids: string[];
  readonly started: string[] = [];
  readonly finished: string[] = [];
  isFailing = false;
  endAction!: () => void;
  readonly #actionEnded = new Promise<void>((resolve) => (this.endAction = resolve));

  constructor(name: string) {
    this.ids = Array.from({ length: JOBS }, (_, i) => `${name}-${100 + i}`);
  }

  /** A few jobs run until the action has ended, and the other workers keep claiming. */
  async work(id: string, signal: AbortSignal): Promise<void> {
    if (this.isFailing) throw new Error('declined');
    const position = this.started.push(id);
    await (position <= WORKERS / 2 ? this.#actionEnded : setImmediate());
    if (!signal.aborted) this.finished.push(id);
  }
}

/** `block` fills a group with a job that awaits its retry, and with jobs that wait for its slot. `started` lists those that have run. */
async function openWithGroups(settings: StorageSettings, payload = '') {
  const started: string[] = [];
  const blocker = { backoff: { delayMs: HOUR_MS }, handle: () => Promise.reject(new Error('declined')) };
  const queue = await open({ ...settings, workers: WORKERS, handlers: { blocker, order: ({ id }) => started.push(id) } });
  async function block(key: string, waiting: number): Promise<string[]> {
    const ids = Array.from({ length: waiting + 1 }, (_, i) => `${key}-${1000 + i}`);
    await queue.enqueueMany(ids.map((id, i) => ({ id, payload, type: i === 0 ? 'blocker' : 'order', group: { key, limit: 1 } })));
    await eventually('a retry', async () => (await queue.get(ids[0]!))?.state === 'delayed');
    return ids;
  }
  return { queue, started, block };
}

describe('cancelling the delayed jobs of a blocked group', () => {
  it('takes the lowest ids under a limit', async () => {
    const { queue, started, block } = await openWithGroups({ storage: 'memory' });
    const ids = await block('acme', 4);
    expect(await queue.bulk('cancel', { states: ['delayed'] }, { limit: 3 })).toMatchObject({ count: 3, cursorAtLimit: ids[2] });
    await queue.untilEmpty();
    expect(started).toEqual(ids.slice(3));
  });

  it('reaches its limit although the blocking job has changed', async () => {
    const { queue, block } = await openWithGroups({ storage: 'memory' });
    const ids = await block('acme', 4);
    await queue.pause('default');
    const { storage } = queue.internals;
    const page = await storage.list({ state: 'delayed' });
    await queue.runNow(ids[0]!);
    jest.spyOn(storage, 'list').mockResolvedValueOnce(page);
    expect(await queue.bulk('cancel', { states: ['delayed'] }, { limit: 3 })).toMatchObject({
      count: 3,
      skipped: 1,
      cursorAtLimit: ids[3],
    });
  });

  it('does not wait for a running job to stop before it cancels the blocking job with its children', async () => {
    const { queue, block } = await openWithGroups({ storage: 'memory' });
    const [blocker] = await block('acme', 0);
    const { storage } = queue.internals;
    await storage.enqueue([{ queue: 'other', type: 'slow', payload: '{}' }]);
    const [running] = await storage.claim({ queue: 'other', limit: 1, owner: 'test', leaseMs: HOUR_MS });
    const report = queue.bulk('cancel', {}, { all: true, children: true });
    await eventually('the request to stop', async () => (await storage.get(running!.id))?.cancelRequested);
    expect(await queue.get(blocker!)).toMatchObject({ state: 'cancelled' });
    await storage.release(running!);
    expect(await report).toMatchObject({ count: 2 });
  });

  it('starts no job of a later page if the group is paused', async () => {
    const { queue, started, block } = await openWithGroups({ storage: 'memory' });
    await block('acme', 1100);
    await queue.pauseGroup('default', 'acme');
    expect(await queue.bulk('cancel', { group: 'acme', states: ['delayed'] })).toMatchObject({ count: 1101 });
    await queue.resumeGroup('default', 'acme');
    await queue.untilEmpty();
    expect(started).toEqual([]);
  });
});

function itKeepsTheLedger(place: () => StorageSettings | Promise<StorageSettings>, payload: string): void {
  it('changes only the jobs that are still in the chosen states', async () => {
    const settings = await place();
    let round!: Round;
    const worker = await open({ ...settings, workers: WORKERS, handlers: { order: ({ id }, { signal }) => round.work(id, signal) } });
    const operator = worker.internals.storage.capabilities.shared ? await open(settings) : worker;
    const { storage } = operator.internals;
    const [promote, redrive] = [storage.promote.bind(storage), storage.redrive.bind(storage)];

    async function prepare(name: string, delayMs?: number): Promise<void> {
      round = new Round(name);
      await worker.pause('default');
      await operator.enqueueMany(round.ids.map((id) => ({ type: 'order', id, payload, delayMs, maxAttempts: 1, meta: { round: name } })));
    }

    /** Delays the action's changes until `interfere` has run and the workers are busy. Resolves with the ids that the action reports. */
    async function act(action: BulkAction, state: JobState, options: BulkOptions, interfere?: () => Promise<unknown>): Promise<string[]> {
      async function startWorkers(): Promise<void> {
        await interfere?.();
        await worker.resume('default');
        await eventually('busy workers', () => round.started.length >= TAKEN);
      }
      let busy: Promise<void> | undefined;
      const change = storage[STORAGE_CALLS[action]].bind(storage) as (...args: unknown[]) => Promise<never>;
      const spy = jest.spyOn(storage, STORAGE_CALLS[action]).mockImplementation(async (...args: unknown[]) => {
        await (busy ??= startWorkers());
        return change(...args);
      });
      const changed: string[] = [];
      const { meta } = (await operator.get(round.ids[0]!))!;
      const report = await operator.bulk(action, { meta, states: [state] }, { ...options, onPage: (ids) => changed.push(...ids) });
      spy.mockRestore();
      round.endAction();
      await worker.untilEmpty();
      expect([report.count, report.skippedBy?.changed ?? 0]).toEqual([changed.length, JOBS - changed.length]);
      return changed;
    }

    /** Expects that the spared jobs never ran and are in `state`, and that every other job ran once and is done. */
    async function expectLedger(spared: readonly string[], state?: JobState): Promise<void> {
      const others = round.ids.filter((id) => !spared.includes(id));
      expect([round.started.toSorted(), round.finished.toSorted()]).toEqual([others, others]);
      const states = await Promise.all(round.ids.map(async (id) => [id, (await operator.get(id))?.state]));
      expect(states).toEqual(round.ids.map((id) => [id, spared.includes(id) ? state : 'done']));
    }

    await prepare('cancel');
    await expectLedger(await act('cancel', 'ready', {}), 'cancelled');

    await prepare('tree');
    await expectLedger(await act('cancel', 'ready', { children: true }), 'cancelled');

    await prepare('delete');
    await expectLedger(await act('delete', 'ready', {}));

    await prepare('run', HOUR_MS);
    await act('run', 'delayed', {}, () => Promise.all(round.ids.slice(0, TAKEN).map((id) => promote(id))));
    await expectLedger([]);

    await prepare('retry');
    round.isFailing = true;
    await worker.resume('default');
    await worker.untilEmpty();
    round.isFailing = false;
    // Another operator retries some of the dead jobs, and gives up on others.
    const givenUp = round.ids.slice(-TAKEN);
    const retried = await act('retry', 'dead', {}, () =>
      Promise.all([...round.ids.slice(0, TAKEN).map((id) => redrive(id)), ...givenUp.map((id) => storage.cancel(id, { dead: true }))]),
    );
    expect(retried).toEqual(round.ids.slice(TAKEN, -TAKEN));
    await expectLedger(givenUp, 'cancelled');
  });

  it('starts no job of a blocked group, and no waiting parent', async () => {
    const { queue, started, block } = await openWithGroups(await place(), payload);
    for (const action of ['cancel', 'delete'] as const) {
      for (const states of [['delayed'], ['delayed', 'ready'], ['delayed', 'ready', 'active']] as const) {
        if (action === 'delete' && states.length === 3) continue;
        const key = `${action}-${states.length}`;
        await block(key, JOBS);
        // The first parent waits for a job that blocks a group, and the second one for a job behind it.
        const group = { key: `${key}-children`, limit: 1 };
        await queue.enqueue({ type: 'order', children: [{ type: 'blocker', group }] });
        await queue.enqueue({ type: 'order', children: [{ type: 'order', group }] });
        await eventually('two retries', async () => (await queue.search({ state: 'delayed', retrying: true })).jobs.length === 2);
        expect(await queue.bulk(action, { states })).toMatchObject({ count: JOBS + 5, skipped: 0 });
      }
    }
    await queue.untilEmpty();
    expect(started).toEqual([]);
  });
}

describeQueues(orchd, (place, kind) => {
  const short = kind === 'redis' || kind === 'postgres' ? [300_000] : [];
  describe.each([0, ...byTier({ short, full: [10_000, 300_000] })])('with payloads of %i bytes, an action', (bytes) =>
    itKeepsTheLedger(place, 'x'.repeat(bytes)),
  );

  it("a bulk action selects a job by its step's error, which is only in the log", async () => {
    const order = (_: unknown, ctx: WorkflowContext) =>
      ctx.step('charge', () => Promise.reject(new Error('declined')), { maxAttempts: 2, backoff: { delayMs: HOUR_MS } });
    const queue = await open({ ...(await place()), handlers: { order } });
    const [{ id }] = [await queue.enqueue({ type: 'order' }), await queue.enqueue({ type: 'order', delayMs: HOUR_MS })];
    await eventually('a retry', async () => (await queue.get(id))?.state === 'delayed');
    for (const filter of [{ error: '…declined' }, { text: 'charge' }, { retrying: true }])
      expect(await queue.bulk('cancel', filter, { dryRun: true })).toMatchObject({ count: 1 });
    expect(await queue.bulk('cancel', { exceptErrors: ['…declined'] })).toMatchObject({ count: 1 });
    expect(await queue.get(id)).toMatchObject({ state: 'delayed' });
  });

  it.each(['cancel', 'delete'] as const)('a bulk %s starts no job of a blocked group between its steps', async (action) => {
    const { queue, started, block } = await openWithGroups(await place());
    await block('acme', 600);
    let position: BulkOptions = {};
    for (let count = 0; count < 601;) {
      const stop = new AbortController();
      const step = await queue.bulk(action, { group: 'acme' }, { ...position, signal: stop.signal, onPage: () => stop.abort() });
      count += step.count;
      await queue.untilEmpty();
      expect([started, step.nextCursor === null]).toEqual([[], count === 601]);
      position = { cursor: step.nextCursor!, asOf: step.asOf };
    }
  });
});
