import type { WorkflowContext } from '../../handler/durable-context.js';
import type { HandlerOptions } from '../../handler/handler.js';
import type { JobRequest } from '../../job/job-request.js';
import type { WorkerPoolOptions } from '../pool-options.js';
import { PoolFixture, turns } from '../pool.fixture.js';

const HOUR = 3_600_000;
const never = (): Promise<never> => new Promise(() => undefined);
const DEAD = { state: 'dead', starts: 1, requeues: 0, error: { code: 'hung', message: expect.stringContaining('for 6 hours') } };

let f: PoolFixture;
afterEach(() => f.close());

interface Setup {
  readonly pool?: WorkerPoolOptions;
  readonly options?: HandlerOptions;
  readonly request?: Partial<JobRequest>;
}

async function start(handle: (ctx: WorkflowContext) => unknown, { pool, options, request }: Setup = {}): Promise<string> {
  f = await PoolFixture.create(pool);
  const batch = { handleBatch: never };
  f.registry.register('job', options?.batch ? batch : (_job, ctx) => handle(ctx), options);
  f.pool.start();
  const id = await f.enqueue('job', request);
  await f.inState(id, 'active');
  return id;
}

async function pass(hours: number): Promise<void> {
  for (let passed = 0; passed < hours; passed += 0.25) {
    await turns(10);
    f.clock.advance(HOUR / 4);
  }
  await turns(10);
}

it.each<[string, number, (ctx: WorkflowContext) => unknown, HandlerOptions?]>([
  ['a silent handler', 6, never],
  ['a silent batch, which first waits for more jobs,', 13, never, { batch: { size: 2, waitMs: 7 * HOUR } }],
  ['a silent step', 6, (ctx) => ctx.step('call', never)],
  ['a step that ignores its own timeout', 14, (ctx) => ctx.step('call', never, { timeoutMs: 8 * HOUR })],
  ['a handler that hangs after a step with a timeout', 6, (ctx) => ctx.step('call', () => 1, { timeoutMs: 8 * HOUR }).then(never)],
])('the job of %s is dead after %i hours, without a repeat', async (_, hours, handle, options = {}) => {
  const id = await start(handle, { options });
  await pass(hours - 0.25);
  expect(await f.record(id)).toMatchObject({ state: 'active' });
  await pass(0.75);
  expect(await f.record(id)).toMatchObject(DEAD);
  expect(f.pool.snapshot().workers.busy).toBe(0);
});

it.each<[string, Setup]>([
  ["the job's timeoutMs", { request: { timeoutMs: 9 * HOUR } }],
  ["the handler's timeoutMs", { options: { timeoutMs: 9 * HOUR } }],
  ["the pool's timeoutMs", { pool: { timeoutMs: 9 * HOUR } }],
  ["the handler's timeoutMs of 0", { options: { timeoutMs: 0 } }],
  ['a heartbeatTimeoutMs', { options: { heartbeatTimeoutMs: 9 * HOUR } }],
  ['healthCheck: false', { pool: { healthCheck: false } }],
])('%s allows a longer silence', async (_, setup) => {
  const id = await start(never, setup);
  await pass(8);
  expect(await f.record(id)).toMatchObject({ state: 'active', starts: 1 });
});

it.each<[string, (ctx: WorkflowContext) => unknown]>([
  ['heartbeat', (ctx) => ctx.heartbeat()],
  ['progress report', (ctx) => ctx.progress(1)],
  ['log line', (ctx) => ctx.log('alive')],
  ['step', (ctx) => ctx.step('next', () => 1)],
])('a %s restarts the six hours', async (_, report) => {
  const id = await start((ctx) => new Promise<void>((resolve) => f.clock.setTimer(4 * HOUR, resolve)).then(() => report(ctx)).then(never));
  await pass(9.5);
  expect(await f.record(id)).toMatchObject({ state: 'active' });
  await pass(1);
  expect(await f.record(id)).toMatchObject(DEAD);
});

it('a silent job with cancelOnFailure cleans up, and a silent clean-up is dead without a repeat', async () => {
  const failures: unknown[] = [];
  const onCancel: HandlerOptions['onCancel'] = ({ failure }) => {
    failures.push(failure?.code);
    return never();
  };
  const id = await start(never, { options: { cancelOnFailure: true, onCancel } });
  await pass(14);
  expect([failures, await f.record(id)]).toMatchObject([['hung'], { state: 'dead', error: DEAD.error }]);
});

it('a cancelled job whose running step is silent gets its clean-up', async () => {
  const id = await start((ctx) => ctx.step('charge', never), { options: { onCancel: (_job, ctx) => ctx.log('refunded') } });
  await pass(1);
  await f.queue.cancel(id);
  await pass(6);
  expect(await f.record(id)).toMatchObject({ state: 'cancelled', log: expect.arrayContaining(['refunded']) });
});
