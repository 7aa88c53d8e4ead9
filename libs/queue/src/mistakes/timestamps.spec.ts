import { jest } from '@jest/globals';
import type { WorkflowContext } from '../handler/durable-context.js';
import type { HandlerOptions } from '../handler/handler.js';
import { RateLimited, SnoozeJob } from '../handler/thrown-outcomes.js';
import type { JobRequest } from '../job/job-request.js';
import type { QueueService } from '../queue.service.js';
import { RemoteWorkers } from '../remote-workers/remote-workers.js';
import { createQueue } from '../standalone/create-queue.js';
import { HOUR, Workflow } from '../workflow/workflow.fixture.js';
import { SandboxFixture } from '../worker-pool/sandbox/sandbox.fixture.js';
import { rejectTimestamp } from './timestamps.js';

const YEAR = 365 * 86_400_000;
const AT = Date.now() + 60_000;

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(async () => {
  await w.f.close();
  jest.restoreAllMocks();
});

const problem = (field: string): string => `${field}: must be a duration, but ${AT} is a timestamp`;
const rejection = (field: string) => ({ code: 'invalid_argument', field, message: expect.stringContaining(`${AT} is a timestamp`) });
const fail = (): never => {
  throw new Error('down');
};

it('rejects only a duration that is close to the current time, unless it is a whole number of years', () => {
  const now = Date.UTC(2030, 0, 1);
  jest.spyOn(Date, 'now').mockReturnValue(now);
  for (const ms of [now - YEAR, now, now + YEAR]) expect(() => rejectTimestamp('ms', ms)).toThrow('is a timestamp');
  for (const ms of [0, 10 * YEAR, 50 * YEAR, 60 * YEAR, 100 * YEAR, NaN]) expect(() => rejectTimestamp('ms', ms)).not.toThrow();
  jest.spyOn(Date, 'now').mockReturnValue(0);
  expect(() => rejectTimestamp('ms', 60_000)).not.toThrow();
});

it.each<[string, string, (ctx: WorkflowContext) => unknown]>([
  ['SnoozeJob', 'ms', () => Promise.reject(new SnoozeJob(AT))],
  ['RateLimited', 'ms', () => Promise.reject(new RateLimited(AT))],
  ['RateLimited', 'defaultMs', () => Promise.reject(new RateLimited(new Response(), { defaultMs: AT }))],
  ['ctx.sleep', 'time', (ctx) => ctx.sleep('nap', AT)],
  ['ctx.waitForSignal', 'timeoutMs', (ctx) => ctx.waitForSignal('go', { timeoutMs: AT })],
  ['ctx.children', 'timeoutMs', (ctx) => ctx.children('all', [{ type: 'main', delayMs: YEAR }], { timeoutMs: AT })],
  ['a child', 'delayMs', (ctx) => ctx.children('all', [{ type: 'main', delayMs: AT }])],
  ['ctx.step', 'backoff.delayMs', (ctx) => ctx.step('call', () => null, { backoff: { delayMs: AT } })],
])('fails the attempt for a timestamp in %s (%s), and stores nothing else', async (_, field, handler) => {
  await w.start(handler, { maxAttempts: 1 });
  expect(await w.settled()).toMatchObject({ state: 'dead', error: { message: expect.stringContaining(problem(field)) } });
  expect((await w.f.queue.list()).jobs).toHaveLength(1);
  expect(await w.f.queue.queues()).toEqual([]);
});

it.each<[string, (ctx: WorkflowContext) => unknown, HandlerOptions]>([
  ['a handler', fail, { backoff: { delayMs: () => AT } }],
  ['a step', (ctx) => ctx.step('call', fail, { backoff: { delayMs: () => AT } }), {}],
])('uses the default backoff if the function of %s returns a timestamp', async (_, handler, options) => {
  await w.start(handler, options);
  const { state, runAt, error } = await w.settled();
  expect(state).toBe('delayed');
  expect(runAt - w.f.clock.wallMs()).toBeLessThan(HOUR);
  expect([error?.message, ...w.f.logged].join()).toContain(problem('the delay'));
});

it.each<[string, Partial<JobRequest>]>([
  ['delayMs', { delayMs: AT }],
  ['timeoutMs', { timeoutMs: AT }],
  ['backoff.baseMs', { backoff: { baseMs: AT } }],
  ['backoff.capMs', { backoff: { capMs: AT } }],
  ['debounce.ms', { debounce: { key: 'ada', ms: AT } }],
  ['debounce.maxMs', { debounce: { key: 'ada', ms: 1, maxMs: AT } }],
  ['unique.replace.maxDelayMs', { unique: { key: 'ada', until: 'started', replace: { maxDelayMs: AT } } }],
  ['childrenTimeoutMs', { children: [{ type: 'main' }], childrenTimeoutMs: AT }],
])('rejects a timestamp in the %s of a request', async (field, request) => {
  await expect(w.start(() => undefined, {}, request)).rejects.toMatchObject(rejection(field));
  expect((await w.f.queue.list()).jobs).toEqual([]);
});

it.each<[string, string, (queue: QueueService) => Promise<unknown>]>([
  ['pause', 'forMs', (queue) => queue.pause('default', { forMs: AT })],
  ['pauseGroup', 'forMs', (queue) => queue.pauseGroup('default', 'ada', { forMs: AT })],
  ['waitFor', 'timeoutMs', (queue) => queue.waitFor('a', { timeoutMs: AT })],
  ['untilEmpty', 'withinMs', (queue) => queue.untilEmpty({ withinMs: AT })],
  ['purge', 'olderThanMs', (queue) => queue.purge({ olderThanMs: AT })],
  ['createQueue', 'keepDeadMs', () => createQueue({ storage: 'memory', keepDeadMs: AT })],
])('rejects a timestamp in the options of %s', async (_, field, call) => {
  await expect(call(w.f.queue)).rejects.toMatchObject(rejection(field));
  expect([await w.f.queue.queues(), (await w.f.queue.groups('default')).groups]).toEqual([[], []]);
});

it.each<[string, HandlerOptions]>([
  ['expireAfterMs', { expireAfterMs: AT }],
  ['backoff.delayMs', { backoff: { delayMs: AT } }],
  ['steps.backoff.baseMs', { steps: { backoff: { baseMs: AT } } }],
  ['schedules.often.everyMs', { schedules: { often: { everyMs: AT } } }],
])('rejects a timestamp in the %s of a handler', async (field, options) => {
  await expect(w.start(() => undefined, options)).rejects.toMatchObject(rejection(field));
});

it('rejects a timestamp from a remote worker, which keeps its job', async () => {
  const { storage, registry, queue, pool } = w.f;
  const { deliveries } = new RemoteWorkers(storage, registry, queue, pool);
  const id = await w.f.enqueueRaw({ queue: 'remote' });
  const [job] = await storage.claim({ queue: 'remote', owner: 'python', limit: 1, leaseMs: 1000 });
  await expect(deliveries.release(job!, AT)).rejects.toMatchObject(rejection('inMs'));
  await expect(deliveries.nack(job!, { message: 'down', retryInMs: AT })).rejects.toMatchObject(rejection('retryInMs'));
  expect(await queue.get(id)).toMatchObject({ state: 'active', attempts: 0 });
});

it('fails the attempt for a timestamp in a thread', async () => {
  const f = await SandboxFixture.create({}, 'thread');
  try {
    f.handler('main', `export default (job, ctx) => ctx.sleep('nap', ${AT});`, { maxAttempts: 1 });
    expect((await f.inState(await f.enqueue('main'), 'dead')).error?.message).toContain(problem('time'));
  } finally {
    await f.close();
  }
});
