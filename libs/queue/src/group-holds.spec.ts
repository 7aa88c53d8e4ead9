import { defineJob } from './handler/define-job.js';
import { RateLimited } from './handler/thrown-outcomes.js';
import type { Job } from './job/job.js';
import { silentLog } from './logging/log.js';
import { createTestQueue, type TestQueue, type TestQueueOptions } from './testing/create-test-queue.js';
import { PoolFixture } from './worker-pool/pool.fixture.js';
import { SandboxFixture } from './worker-pool/sandbox/sandbox.fixture.js';

const RATE = { jobs: 2, perMs: 1000 };
let queue: TestQueue;
let calls: string[];

const start = async (handlers: TestQueueOptions['handlers']) => (queue = await createTestQueue({ startAt: 0, log: silentLog, handlers }));
const record = (job: Job): number => calls.push(`${job.id}@${queue.clock.wallMs()}`);
const job = (id: string, limit = 1) => ({ id, type: 'call', group: { key: id[0]!, limit } });
const refuse = (ms: number) => new RateLimited(ms, { scope: 'group' });
/** Records each call, and answers the first delivery of `a1` with a 429. */
const refuseOnce = (current: Job): void => {
  record(current);
  if (current.id === 'a1' && current.starts === 1) throw refuse(5000);
};

beforeEach(() => {
  calls = [];
});
afterEach(() => queue?.close());

describe('the rate of a group', () => {
  it('allows a burst, then spaces the jobs, and does not slow another group', async () => {
    await start({ call: { handle: record, groupRate: RATE } });
    await queue.enqueueMany(['a1', 'a2', 'a3', 'a4', 'a5', 'b1'].map((id) => job(id)));
    expect(await queue.drain()).toMatchObject({ done: 3, delayed: 3 });
    await queue.advance(500);
    await queue.runToCompletion('a4');
    await queue.drain({ delayed: true });
    expect(calls.toSorted()).toEqual(['a1@0', 'a2@0', 'a3@500', 'a4@1000', 'a5@1500', 'b1@0']);
  });

  it.each([1, 4, 8])('spaces the jobs that were admitted while none could start, with %d workers', async (workers) => {
    const handlers = { call: { handle: record, groupRate: { jobs: 1, perMs: 400 } } };
    queue = await createTestQueue({ startAt: 0, log: silentLog, handlers, queues: { default: workers } });
    await queue.pause('default');
    await queue.enqueueMany(['a1', 'a2', 'a3', 'a4', 'a5', 'b1'].map((id) => job(id, 4)));
    await queue.advance(2000);
    await queue.resume('default');
    await queue.drain({ delayed: true });
    expect(calls.map((call) => call[0]! + call.slice(2)).sort()).toEqual(['a@2000', 'a@2400', 'a@2800', 'a@3200', 'a@3600', 'b@2000']);
  });

  it('is reset by resumeGroup, also if every claim was full', async () => {
    queue = await createTestQueue({
      startAt: 0,
      log: silentLog,
      handlers: { call: { handle: record, groupRate: RATE } },
      queues: { default: 1 },
    });
    await queue.enqueueMany(['a1', 'a2', 'a3'].map((id) => job(id)));
    await queue.drain();
    await queue.resumeGroup('default', 'a');
    await queue.drain();
    expect(calls).toEqual(['a1@0', 'a2@0', 'a3@0']);
  });

  it('comes from the definition unless the request has one, also for children and schedules', async () => {
    const call = defineJob('call', { groupLimit: 3, groupRate: RATE });
    const own = { key: 'b', limit: 1, rate: { jobs: 9, perMs: 9 } };
    await start([call.handler(() => undefined)]);
    await queue.enqueue(call.request(null, { children: [call.request(null, { group: 'a' }), call.request(null, { group: own })] }));
    expect(queue.enqueued().map(({ group }) => group)).toEqual([undefined, { key: 'a', limit: 3, rate: RATE }, own]);
    await queue.schedules.put('sync', { ...call.request(null, { group: 'c' }), everyMs: 60_000 });
    await queue.advance(60_000);
    expect(queue.enqueued().at(-1)!.group).toEqual({ key: 'c', limit: 3, rate: RATE });
  });

  it('is ignored when a repeated request is compared', async () => {
    await start({ call: record });
    const request = (rate?: typeof RATE, limit = 1) => ({ id: 'a1', type: 'call', group: { key: 'a', limit, rate } });
    await queue.enqueue(request());
    expect(await queue.enqueue(request(RATE))).toMatchObject({ created: false });
    await expect(queue.enqueue(request(RATE, 2))).rejects.toMatchObject({ code: 'conflict' });
  });

  it.each([
    [5, ''],
    [{ jobs: 0, perMs: 1 }, '.jobs'],
    [{ jobs: 1 }, '.perMs'],
    [{ jobs: 1, perMs: 86_400_001 }, '.perMs'],
    [{ ...RATE, burst: 1 }, '.burst'],
  ])('is rejected by field if it is %j', async (invalid, member) => {
    const rate = invalid as never;
    await start({ call: record });
    await expect(queue.enqueue({ type: 'call', group: { key: 'a', limit: 1, rate } })).rejects.toMatchObject({
      field: `group.rate${member}`,
    });
    expect(() => defineJob('call', { groupRate: rate })).toThrow(`groupRate${member}: of 'call'`);
  });
});

describe('RateLimited with the scope group', () => {
  it('holds only the group, keeps its order, uses no attempt and is counted in the figures', async () => {
    await start({ call: refuseOnce });
    await queue.enqueueMany([job('a1'), job('a2')]);
    await queue.drain();
    await queue.enqueue(job('b1'));
    await queue.drain();
    expect((await queue.groups('default')).groups).toMatchObject([{ key: 'a', waiting: 2, hold: { reason: 'rate_limited', until: 5000 } }]);
    await queue.drain({ delayed: true });
    expect(calls).toEqual(['a1@0', 'b1@0', 'a1@5000', 'a2@5000']);
    expect(await queue.get('a1')).toMatchObject({ attempts: 0, error: null });
    expect((await queue.fleet.activity()).rateLimitedMs).toEqual(new Map([['default', 5000]]));
  });

  it.each(['step', 'batch'])('holds the group from a %s', async (place) => {
    const call = defineJob('call');
    await start([
      place === 'step'
        ? call.handler((current, ctx) => ctx.step('ask', () => refuseOnce(current)))
        : call.batchHandler((jobs) => jobs.map((one) => (record(one) === 1 ? refuse(5000) : null)), { batch: { size: 1, waitMs: 0 } }),
    ]);
    await queue.enqueueMany([job('a1'), job('a2')]);
    await queue.drain();
    expect((await queue.groups('default')).groups).toMatchObject([{ key: 'a', hold: { reason: 'rate_limited' } }]);
    await queue.drain({ delayed: true });
    expect(calls).toEqual(['a1@0', 'a1@5000', 'a2@5000']);
  });

  it.each(['thread', 'process'] as const)('holds the group from a %s', async (runIn) => {
    const f = await SandboxFixture.create({ workers: 1 }, runIn);
    try {
      const outcome = JSON.stringify(Reflect.get(refuse(600_000), Symbol.for('orchd.verdict')));
      f.handler('call', `export function handle() { throw Object.assign(new Error(), { [Symbol.for('orchd.verdict')]: ${outcome} }); }`);
      await f.inState(await f.enqueue('call', job('a1')), 'delayed');
      expect((await f.queue.groups('default')).groups).toMatchObject([{ key: 'a', hold: { reason: 'rate_limited' } }]);
    } finally {
      await f.close();
    }
  });

  it('delays only a job that has no group', async () => {
    await start({ call: refuseOnce });
    await queue.enqueue({ id: 'a1', type: 'call' });
    await queue.drain();
    await queue.enqueue({ id: 'a2', type: 'call' });
    await queue.drain({ delayed: true });
    expect(calls).toEqual(['a1@0', 'a2@0', 'a1@5000']);
  });

  it('delays only the job if the storage cannot hold a group', async () => {
    const f = await PoolFixture.create();
    try {
      f.storage.capabilities = { ...f.storage.capabilities, groupHolds: false };
      f.handle('call');
      await f.queue.enqueue(job('a1', 2));
      f.pool.start();
      (await f.entry(1)).reject(refuse(5000));
      expect(await f.inState('a1', 'delayed')).toMatchObject({ attempts: 0, runAt: f.clock.wallMs() + 5000 });
      await f.queue.enqueue(job('a2', 2));
      expect((await f.entry(2)).job.id).toBe('a2');
    } finally {
      await f.close();
    }
  });

  it('stops holding the group for a job that is refused five times in a row', async () => {
    await start({ call: (current: Job) => (current.id === 'a1' ? Promise.reject(refuse(1000)) : record(current)) });
    await queue.enqueue(job('a1', 2));
    await queue.advance(4000);
    await queue.enqueue(job('a2', 2));
    await queue.drain();
    expect(calls).toEqual(['a2@4000']);
    expect(await queue.get('a1')).toMatchObject({ starts: 5, runAt: 6000 });
  });

  it('rejects an unknown scope', () => {
    expect(() => new RateLimited(1, { scope: 'tenant' as never })).toThrow(/^scope: /);
  });
});

describe('pauseGroup', () => {
  it.each(['a', 'orchd:mine', 'k'.repeat(300)])('holds a group until it is resumed, and nothing waits for it (key %#)', async (key) => {
    await start({ call: record });
    await queue.pauseGroup('default', key);
    await queue.enqueue({ id: 'a1', type: 'call', group: { key, limit: 1 } });
    expect(await queue.drain({ delayed: true })).toMatchObject({ done: 0, delayed: 1 });
    await queue.untilEmpty();
    const [group] = (await queue.groups('default', { key })).groups;
    expect(group).toMatchObject({ waiting: 1, hold: { reason: 'paused' } });
    await queue.resumeGroup('default', group!.key);
    await queue.drain();
    expect(calls).toEqual(['a1@0']);
  });

  it('also holds a job that was given the hashed group of another job', async () => {
    const key = 'k'.repeat(300);
    await start({ call: { handle: record, groupLimit: 1 } });
    await queue.pauseGroup('default', key);
    await queue.enqueue({ id: 'a1', type: 'call', group: key });
    const { group } = (await queue.get('a1'))!;
    await queue.enqueueMany([group, group!.key].map((copied) => ({ type: 'call', group: copied })));
    expect(await queue.drain()).toMatchObject({ done: 0, delayed: 3 });
  });

  it('makes untilEmpty wait if the pause expires soon', async () => {
    await start({ call: record });
    await queue.pauseGroup('default', 'a', { forMs: 2000 });
    await queue.enqueue(job('a1'));
    await expect(queue.untilEmpty({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'not_finished' });
    await queue.drain({ delayed: true });
    await queue.untilEmpty();
    expect(calls).toEqual(['a1@2000']);
  });

  it('rejects an unknown option and an empty key', async () => {
    await start({ call: record });
    await expect(queue.pauseGroup('default', 'a', { ms: 1 } as never)).rejects.toMatchObject({ field: 'ms' });
    await expect(queue.pauseGroup('default', '')).rejects.toMatchObject({ field: 'key' });
  });
});
