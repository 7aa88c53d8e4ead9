import { jest } from '@jest/globals';
import type { WorkflowContext } from '../handler/durable-context.js';
import type { HandlerOptions } from '../handler/handler.js';
import { RateLimited, SnoozeJob } from '../handler/thrown-outcomes.js';
import type { JobRequest } from '../job/job-request.js';
import { RemoteWorkers } from '../remote-workers/remote-workers.js';
import { timestampWarning } from './timestamp-warning.js';
import { Workflow } from '../worker-pool/durable/workflow.fixture.js';
import { SandboxFixture } from '../worker-pool/sandbox/sandbox.fixture.js';

const YEAR = 365 * 86_400_000;
const NOW = Date.UTC(2026, 5, 1);
const AT = NOW + 60_000;

let w: Workflow;
beforeEach(async () => {
  jest.spyOn(Date, 'now').mockReturnValue(NOW);
  w = await Workflow.create();
  jest.spyOn(console, 'warn').mockImplementation((message: string) => w.f.warned.push(message));
});
afterEach(async () => {
  await w.f.close();
  jest.restoreAllMocks();
});

const warnings = (): string[] => w.f.warned.filter((line) => line.includes('looks like a timestamp'));
const about = (field: string): unknown => expect.stringContaining(`: ${field} expects a duration, but ${AT} `);
const raise = (error: Error) => (): never => {
  throw error;
};

it('suspects only a duration that is close to the current time', () => {
  const isSuspect = (ms: number): boolean => timestampWarning('ms', ms) !== undefined;
  expect([NOW - YEAR, NOW, NOW + YEAR].map(isSuspect)).toEqual([true, true, true]);
  expect([0, 10 * YEAR, 50 * YEAR, 100 * YEAR, NaN].filter(isSuspect)).toEqual([]);
  jest.spyOn(Date, 'now').mockReturnValue(0);
  expect(isSuspect(60_000)).toBe(false);
});

it.each<[string, (ctx: WorkflowContext) => unknown, HandlerOptions?]>([
  ['SnoozeJob', raise(new SnoozeJob(AT))],
  ['RateLimited', raise(new RateLimited(AT, { scope: 'group' }))],
  ['ctx.sleep', (ctx) => ctx.sleep('nap', AT)],
  ['timeoutMs of ctx.waitForSignal', (ctx) => ctx.waitForSignal('go', { timeoutMs: AT })],
  ['timeoutMs of ctx.children', (ctx) => ctx.children('all', [{ type: 'main', delayMs: YEAR }], { timeoutMs: AT })],
  ['backoff.delayMs', raise(new Error('down')), { backoff: { delayMs: () => AT } }],
  ["a step's backoff.delayMs", (ctx) => ctx.step('call', raise(new Error('down')), { backoff: { delayMs: () => AT } })],
])('warns once about a timestamp in %s, and delays every job as requested', async (field, handler, options = {}) => {
  await w.start((ctx) => handler(ctx), options);
  for (const id of [w.id, await w.f.enqueue('main')]) {
    w.id = id;
    expect((await w.settled()).runAt).toBe(w.f.clock.wallMs() + AT);
  }
  expect(warnings()).toEqual([about(field)]);
  expect(warnings()[0]).toMatch(/\(main\).* 56 years\. To wait until a point in time, subtract Date\.now\(\)/);
});

it.each<[string, Partial<JobRequest>]>([
  ['delayMs', { delayMs: AT }],
  ['debounce.ms', { debounce: { key: 'ada', ms: AT } }],
  ['childrenTimeoutMs', { children: [{ type: 'main', delayMs: YEAR }], childrenTimeoutMs: AT }],
])('warns once about a timestamp in the %s of a request', async (field, request) => {
  await w.start(() => undefined, {}, request);
  await w.f.enqueue('main', request);
  expect((await w.settled()).runAt).toBe(w.f.clock.wallMs() + AT);
  expect(warnings()).toEqual([about(field)]);
});

it('recommends runAt for a child with a timestamp as its delay', async () => {
  await w.start((ctx) => ctx.children('all', [{ type: 'main', delayMs: AT }]));
  await w.settled();
  expect(warnings()).toEqual([expect.stringMatching(/a 'main' job: delayMs .* use runAt$/)]);
});

it('warns about a timestamp in the pause of a queue or a group', async () => {
  await w.f.queue.pause('default', { forMs: AT });
  await w.f.queue.pauseGroup('default', 'ada', { forMs: AT });
  expect(warnings()).toEqual([expect.stringContaining('pause: forMs'), expect.stringContaining('pauseGroup: forMs')]);
});

it('warns about a timestamp from a remote worker', async () => {
  const { storage, registry, queue, pool } = w.f;
  const { deliveries } = new RemoteWorkers(storage, registry, queue, pool, { log: { ...console, debug: () => undefined } });
  for (let i = 0; i < 2; i++) await w.f.enqueueRaw({ queue: 'remote' });
  const [first, second] = await storage.claim({ queue: 'remote', owner: 'python', limit: 2, leaseMs: 1000 });
  await deliveries.release(first!, AT);
  await deliveries.nack(second!, { message: 'down', retryInMs: AT });
  expect(warnings()).toEqual([about('in_ms'), about('retry_in_ms')]);
});

it('warns about a timestamp from a thread', async () => {
  const f = await SandboxFixture.create({}, 'thread');
  try {
    f.handler('main', `export default (job, ctx) => ctx.sleep('nap', ${AT});`);
    await f.inState(await f.enqueue('main'), 'delayed');
    expect(f.logged).toContainEqual(about('ctx.sleep'));
  } finally {
    await f.close();
  }
});
