// The examples of the pages on concepts, schedules and managing jobs do what their text says.
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import * as orchd from 'orchd';
import { createTestQueue, type TestQueue, type TestQueueOptions } from 'orchd/testing';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';

const DAY_MS = 86_400_000;
const concepts = new Guide('getting-started/concepts.md');
const schedules = new Guide('guides/schedules.md');
const managing = new Guide('guides/managing-jobs.md');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const toClose: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const close of toClose.splice(0).reverse()) await close();
});

async function open(options: TestQueueOptions): Promise<TestQueue> {
  const queue = await createTestQueue({ ...options, log });
  toClose.push(() => queue.close());
  return queue;
}

describe('the concepts', () => {
  interface Exports {
    handler: ReturnType<ReturnType<typeof orchd.defineJob>['handler']>;
  }

  it('charge with the same key in every run', async () => {
    const charge = jest.fn<(...args: unknown[]) => Promise<void>>().mockRejectedValueOnce(new Error('unavailable'));
    const { handler } = await concepts.section('Leases').block<Exports>(0, { orchd }, { charge });
    const queue = await open({ handlers: [handler] });
    const { id } = await queue.runToCompletion((await queue.enqueue({ type: 'order.charge', payload: { order: '7' } })).id);
    expect(charge.mock.calls).toEqual(Array(2).fill(['7', { idempotencyKey: id }]));
  });

  it('send each mail once, with a day between them', async () => {
    const sent: string[] = [];
    const send = (template: string) => sent.push(template);
    const { handler } = await concepts.section('Steps, sleeps and signals').block<Exports>(0, { orchd }, { send });
    const queue = await open({ handlers: [handler] });
    await queue.enqueue({ type: 'user.onboard', payload: { to: 'ada@example.org' } });
    await queue.advance(DAY_MS - 1);
    expect(sent).toEqual(['welcome']);
    await queue.advance(1);
    expect(sent).toEqual(['welcome', 'tips']);
  });
});

describePostgres('the statement with a fencing token', () => {
  it('ignores only a write with a lower epoch of the same job', async () => {
    const server = await PostgresServer.start('fsync=off');
    const client = new pg.Client(server.url());
    toClose.push(
      () => server.stop(),
      () => client.end(),
    );
    await client.connect();
    await client.query('CREATE TABLE report (job_id text PRIMARY KEY, epoch bigint, body text)');
    const statement = new Guide('reference/semantics.md').section('Fencing tokens').source(0, 'sql');
    const write = async (id: string, epoch: number) => (await client.query(statement, [id, epoch, 'body'])).rowCount;
    expect([await write('a', 1), await write('a', 2), await write('a', 2), await write('b', 1)]).toEqual([1, 1, 1, 1]);
    expect(await write('a', 1)).toBe(0);
  });
});

describe('a schedule', () => {
  it('stops after its third reminder', async () => {
    const reminder = jest.fn();
    const queue = await open({ handlers: { reminder } });
    await new Guide('reference/schedules-and-groups.md').section('Stored schedules').block(0, {}, { queue });
    await queue.advance(5 * DAY_MS);
    expect(reminder).toHaveBeenCalledTimes(3);
  });

  it('does not retry a failed sync', async () => {
    const { sync } = await schedules.section('Preventing overlapping runs').block<{ sync: orchd.JobSchedule }>(0, {});
    const handle = jest.fn(() => Promise.reject(new Error('unavailable')));
    const queue = await open({ handlers: { sync: { handle, schedules: { sync } } } });
    await queue.advance(660_000);
    expect(handle).toHaveBeenCalledTimes(2);
  });

  it('keeps its next run when its queue is cancelled', async () => {
    const queue = await open({ handlers: { report: { handle: () => undefined, schedules: { nightly: { cron: '0 3 * * *' } } } } });
    await queue.enqueue({ id: 'other', type: 'report', delayMs: DAY_MS });
    await queue.drain();
    await managing.section('Bulk actions: retry all failed jobs, or empty a queue').block(2, {}, { queue });
    expect((await queue.list()).jobs).toMatchObject([
      { id: 'other', state: 'cancelled' },
      { id: expect.stringMatching(/^report:nightly:/), state: 'delayed' },
    ]);
  });
});

it('a search finds the job that awaits a retry, with its error', async () => {
  const queue = await open({ handlers: { ship: ({ payload }: orchd.Job) => Promise.reject(new Error(String(payload))) } });
  const request = { type: 'ship', payload: 'order 7 not found', backoff: { baseMs: DAY_MS, capMs: DAY_MS } };
  await queue.enqueueMany([
    { ...request, id: 'retrying' },
    { ...request, maxAttempts: 1 },
    { ...request, payload: 'no stock' },
  ]);
  await queue.drain();
  const print = jest.fn();
  await managing.section('Finding and listing jobs').block(1, { orchd }, { queue, console: { log: print } });
  expect(print.mock.calls).toEqual([['retrying', expect.stringContaining('order 7 not found')]]);
});

it('a queue with its own retention does not stop the jobs of the default queue', async () => {
  const createQueue = jest.fn(open);
  await new Guide('reference/jobs.md')
    .section('Retention per queue')
    .block(0, { orchd: { createQueue } }, { handlers: { mail: () => 'sent' } });
  const queue = (await createQueue.mock.results[0]!.value) as TestQueue;
  await queue.enqueue({ type: 'mail' });
  expect(await queue.drain()).toMatchObject({ done: 1 });
});
