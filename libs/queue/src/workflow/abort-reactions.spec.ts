import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import type { WorkflowContext } from '../handler/durable-context.js';
import { latch, Workflow } from './workflow.fixture.js';
import { turns, until } from '../worker-pool/pool.fixture.js';

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create({ shutdownGraceMs: 5000 });
});
afterEach(() => w.f.close());

/** The stream stalls after half of its lines, and closes without an error when it is aborted. */
async function readLines(signal: AbortSignal): Promise<string> {
  const input = new PassThrough();
  input.write('half\n');
  w.ran.push('call');
  let last = '';
  for await (last of createInterface({ input, signal }));
  return last;
}

function pay(reply: Promise<void>, _signal?: AbortSignal): Promise<string> {
  w.ran.push('call');
  return reply.then(() => 'paid');
}

async function started(handler: (ctx: WorkflowContext) => unknown): Promise<void> {
  await w.start(handler);
  await until(() => w.ran.includes('call'), 'the call');
  await turns();
}

const savedSteps = async () => (await w.f.queue.saved(w.id, { of: 'steps' })).values.filter(({ value }) => value).map(({ value }) => value);

it.each<[string, (ctx: WorkflowContext) => unknown]>([
  ['in the step', (ctx) => ctx.step('read', () => readLines(ctx.shutdown))],
  ['before the step', ({ shutdown, step }) => step('read', () => readLines(shutdown))],
  ['before an inner step', (ctx) => ctx.step('read', () => readLines(ctx.shutdown).then((text) => ctx.step('store', () => text)))],
  [
    'in an inner step whose error is caught',
    (ctx) => ctx.step('read', () => ctx.step('inner', () => readLines(ctx.shutdown)).catch(() => turns().then(() => 'fallback'))),
  ],
])('saves nothing of a stream that got ctx.shutdown %s, and uses no attempt', async (_, handler) => {
  await started(handler);
  await w.f.pool.finish();
  expect([await savedSteps(), await w.f.record(w.id)]).toMatchObject([[], { state: 'ready', attempts: 0 }]);
});

it('saves a step that finishes during a shutdown, if the handler only checks that signal between steps', async () => {
  const reply = latch();
  await started(async (ctx) => {
    ctx.shutdown.throwIfAborted();
    await ctx.step('pay', () => pay(reply.promise));
    ctx.shutdown.throwIfAborted();
  });
  const finished = w.f.pool.finish();
  reply.open();
  await finished;
  expect(await savedSteps()).toEqual(['paid']);
});

it('saves nothing of a stream that a cancellation has closed, if the handler has read ctx.signal before the step', async () => {
  await started(({ signal, step }) => step('read', () => readLines(signal)));
  await w.f.queue.cancel(w.id);
  expect([(await w.settled()).state, await savedSteps()]).toEqual(['cancelled', []]);
});

it('saves a reply that is handled in the same turn of the event loop as the timeout, but in a callback of its own', async () => {
  const reply = latch();
  await started((ctx) => ctx.step('pay', ({ signal }) => pay(reply.promise, signal), { timeoutMs: 1000 }));
  w.handler = () => 'repeated';
  setImmediate(() => w.f.clock.advance(1000));
  setImmediate(reply.open);
  expect([(await w.finish()).result, w.ran]).toEqual(['paid', ['call']]);
});
