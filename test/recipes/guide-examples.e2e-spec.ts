// Runs the short examples of the guides, and checks what the text around each one promises.
import { afterEach, expect, it, jest } from '@jest/globals';
import { context, propagation, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import assert from 'node:assert';
import * as orchd from 'orchd';
import * as otel from 'orchd/otel';
import * as testing from 'orchd/testing';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { eventually, ServiceFixture } from '../harness/index.js';
import { HostApplication } from '../http/host-application.js';

jest.setTimeout(300_000);

const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const queues: Pick<orchd.Queue, 'close'>[] = [];
afterEach(() => Promise.all(queues.splice(0).map((queue) => queue.close())));
// The fixture's hook deletes the data directories, so it must be defined after the one that closes the queues.
const services = new ServiceFixture();

async function open(options: testing.TestQueueOptions): Promise<testing.TestQueue> {
  const queue = await testing.createTestQueue({ ...options, log });
  queues.push(queue);
  return queue;
}

const imports = { orchd: { ...orchd, createQueue: open }, 'orchd/otel': otel, 'orchd/testing': testing, 'node:assert': assert };
const section = (page: string, heading: string): Guide => new Guide(`${page}.md`).section(heading);

/** Runs the first block under a heading, in either language, and resolves with its top-level constants. */
function run<T>(page: string, heading: string, variables: object = {}): Promise<T> {
  const { name, text } = section(page, heading);
  return new Guide(name, text.replace(/^```js$/m, '```ts').replace(/^const /gm, 'export const ')).block<T>(0, imports, variables);
}

it('checks what was enqueued, and fails if that is another payload', async () => {
  const sendMail = orchd.defineJob('mail.send');
  await run('guides/testing', 'Checking what your code enqueues', { sendMail });
  const example = section('guides/testing', 'Checking what your code enqueues');
  const wrong = new Guide('a changed example', example.text.replace('ada@', 'grace@'));
  const tracked = { ...imports, 'orchd/testing': { createTestQueue: () => open({}) } };
  await expect(wrong.block(0, tracked, { sendMail })).rejects.toThrow('grace@');
});

it('sends a signal to a waiting job in a test', async () => {
  const review = orchd.defineJob('review').handler((_job, ctx) => ctx.waitForSignal('approval', { timeoutMs: 1000 }));
  const queue = await open({ handlers: [review] });
  const { id } = await queue.enqueue({ type: 'review' });
  expect(await run('reference/testing', 'Sleeps and signals', { queue, id })).toMatchObject({ job: { result: { value: { by: 'ada' } } } });
});

it('calls a handler with a mock context', async () => {
  const handler = orchd.defineJob<{ to: string }>('mail.send').handler(({ payload }, { attempt }) => [payload.to, attempt]);
  expect(await run('reference/testing', 'Mocks', { handler })).toMatchObject({ result: ['ada@example.org', 2] });
});

it("gives a job its queue's defaults, and changes the queue's workers", async () => {
  const handlers = { 'mail.send': () => undefined };
  const { queue } = await run<{ queue: testing.TestQueue }>('reference/handlers', 'Defaults per queue', { handlers });
  await section('reference/handlers', 'Changing workers at run time').block(0, {}, { queue });
  const { id } = await queue.enqueue({ type: 'mail.send', queue: 'mail' });
  expect(await queue.get(id)).toMatchObject({ state: 'ready', maxAttempts: 3 });
  queue.setWorkers('mail', 1);
  expect(await queue.waitFor(id)).toMatchObject({ state: 'done' });
});

it('keeps a queue paused across a restart, until the pause expires', async () => {
  const [clock, send] = [new testing.ManualClock(), jest.fn()];
  const options = { dataDir: services.folder(), log, clock, queues: { default: 1, mail: 1 }, handlers: { send, other: () => undefined } };
  const first = await orchd.createQueue(options);
  queues.push(first);
  await run('guides/workers', 'Pausing a queue temporarily, and resuming it', { queue: first });
  const { id } = await first.enqueue({ type: 'send', queue: 'mail' });
  await first.close();

  const second = await orchd.createQueue(options);
  queues.push(second);
  await second.enqueueAndWait({ type: 'other' });
  expect(await second.get(id)).toMatchObject({ state: 'ready' });
  expect(send).not.toHaveBeenCalled();
  clock.advance(600_000);
  await eventually('the pause to expire', () => send.mock.calls.length > 0);
});

it('stops a long job in a shutdown, and the next process finishes it without using an attempt', async () => {
  const [dataDir, imported] = [services.folder(), new Set<string>()];
  let closed: Promise<void> | undefined;
  async function importUnlessPresent(row: string): Promise<void> {
    imported.add(row);
    closed ??= first.close();
    await Promise.resolve();
  }
  const { handler } = await run<{ handler: never }>('guides/workers', 'Stopping a long job early', { importUnlessPresent });
  const first = await orchd.createQueue({ dataDir, log, handlers: [handler] });
  const { id } = await first.enqueue({ type: 'rows.import', payload: ['a', 'b'] });
  await eventually('the shutdown to start', () => closed !== undefined);
  await closed;
  expect([...imported]).toEqual(['a']);

  const second = await orchd.createQueue({ dataDir, log, handlers: [handler] });
  queues.push(second);
  expect(await second.waitFor(id)).toMatchObject({ state: 'done', attempts: 0 });
  expect([...imported]).toEqual(['a', 'b']);
});

it('fails only the job that made the call for its batch throw', async () => {
  const indexAll = jest.fn((ids: string[]) =>
    ids.includes('bad') ? Promise.reject(new Error('rejected')) : Promise.resolve(new Response()),
  );
  const fallback = section('guides/batches', 'Outcomes');
  const { handler } = await fallback.block<{ handler: never }>(1, imports, { indexAll });
  const queue = await open({ handlers: [handler] });
  await queue.enqueueMany(['good', 'bad'].map((id) => ({ id, type: 'page.index', payload: { id }, maxAttempts: 1 })));
  expect(await queue.runToCompletion('bad')).toMatchObject({ state: 'dead' });
  expect(await queue.runToCompletion('good')).toMatchObject({ state: 'done' });
  expect(indexAll.mock.calls[0]).toEqual([['good', 'bad']]);

  const { id } = await queue.enqueue({ type: 'page.index', payload: { id: 'alone' } });
  expect(await queue.runToCompletion(id)).toMatchObject({ state: 'done', result: null });
});

it('sends progress and a message to a watcher', async () => {
  const report = (_job: orchd.Job, ctx: orchd.JobContext) => run('guides/live-events', 'Sending progress and messages', { ctx });
  const queue = await open({ handlers: { report } });
  const { id } = await queue.enqueue({ type: 'report', delayMs: 1000 });
  const messages: unknown[] = [];
  await queue.watch({ id }, (event) => event.kind === 'message' && messages.push(event.message));
  expect(await queue.runToCompletion(id)).toMatchObject({ progress: { percent: 40, note: 'row 400 of 1000' } });
  await eventually('the message', () => messages.length > 0);
  expect(messages).toEqual([{ skipped: 17 }]);
});

it('continues the trace of the selected type only', async () => {
  const exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
  context.setGlobalContextManager(new AsyncLocalStorageContextManager());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  const { middleware } = await run<{ middleware: [] }>('guides/tracing', 'One trace per attempt');
  const handlers = { 'mail.send': () => undefined, report: () => undefined };
  const queue = await open({ handlers, middleware, enqueueMiddleware: [otel.traceEnqueue()] });
  await queue.enqueue({ type: 'mail.send' });
  await queue.enqueue({ type: 'report' });
  await queue.drain();
  const tracesOf = (type: string): number => {
    const spans = exporter.getFinishedSpans().filter(({ attributes }) => attributes['orchd.job.type'] === type);
    return new Set(spans.map((span) => span.spanContext().traceId)).size;
  };
  expect([tracesOf('mail.send'), tracesOf('report')]).toEqual([1, 2]);
});

it('rejects a call if one of its jobs has no tenant, but allows an update', async () => {
  const { requireTenant } = await run<{ requireTenant: never }>('guides/middleware', 'Around enqueue');
  const queue = await open({ enqueueMiddleware: [requireTenant] });
  const request = { type: 'report', meta: { tenant: 'acme' } };
  await expect(queue.enqueueMany([request, { type: 'report' }])).rejects.toThrow('no tenant');
  const { id } = await queue.enqueue(request);
  await queue.update(id, { payload: 1 });
  expect((await queue.list()).jobs).toMatchObject([{ id, payload: 1 }]);
});

it('debounces the edits of a document', async () => {
  const queue = await open({});
  for (let edit = 0; edit < 2; edit++) await run('guides/unique-jobs', 'Debouncing', { queue });
  expect((await queue.list()).jobs).toMatchObject([{ state: 'delayed' }]);
});

it('serves the API without a framework to callers with the token, and closes with an open event stream', async () => {
  const host = new HostApplication();
  const headers = { authorization: 'Bearer not-a-word-of-any-language' };
  const setToken = `process.env.ORCHD_API_TOKEN = '${headers.authorization.slice('Bearer '.length)}';`;
  await host.start(setToken + section('guides/http', 'Without a framework').source());
  try {
    const { id } = await host.evaluate<{ id: string }>(`queue.enqueue({ type: 'hello', delayMs: 3_600_000 })`);
    expect((await host.call('GET', `/jobs/${id}`)).status).toBe(401);
    const stream = await host.fetch(`/jobs/${id}/events`, '', { headers });
    await host.evaluate(`(async () => { ${section('guides/http', 'Shutting down').source(0, 'js')} })()`);
    expect(await stream.text()).toContain('delayed');
    await expect(host.call('GET', '/stats')).rejects.toThrow();
  } finally {
    await host.stop();
  }
});

describePostgres('the statement that enqueues a job for each row', () => {
  it('creates no further jobs when it is repeated', async () => {
    const server = await PostgresServer.start('fsync=off');
    const client = new pg.Client(server.url());
    try {
      const queue = await orchd.createQueue({ storage: 'postgres', postgresUrl: server.url(), log });
      queues.push(queue);
      await client.connect();
      await client.query('CREATE TABLE orders AS SELECT generate_series(1, 3) AS id');
      for (let turn = 0; turn < 2; turn++) await client.query(section('guides/sql-enqueue', 'Repeated calls').source(0, 'sql'));
      expect((await queue.list()).jobs.map(({ payload }) => payload).toSorted()).toEqual([1, 2, 3]);
      await queue.close();
    } finally {
      await client.end();
      await server.stop();
    }
  });
});
