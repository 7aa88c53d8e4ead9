// The recipe for one event that starts several jobs, when the event is delivered again and a subscriber fails.
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { transformSync } from '@swc/core';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import * as orchd from 'orchd';
import { createTestQueue, type TestQueue, type TestQueueOptions } from 'orchd/testing';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { typeErrors } from '../harness/type-check.js';

interface Sample {
  readonly subscribers: orchd.JobDefinition<{ order: number }>[];
  readonly event: (name: string, jobs: unknown[]) => (id: string, payload: object) => orchd.JobRequest[];
  readonly onOrderPaid: (event: object) => Promise<void>;
}

const HOUR_MS = 3_600_000;
const EVENT = { id: 'evt_1', order: 4711 };
const guide = new Guide('recipes/event-subscribers.md');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

let queue: TestQueue;
afterEach(() => queue?.close());

/** The CRM is down, so its job is dead after two attempts. `takeRuns` returns the runs since its last call. */
async function open(options: TestQueueOptions = {}) {
  const runs: string[] = [];
  function handle({ type }: orchd.Job): void {
    runs.push(type);
    if (type === 'crm.update') throw new Error('the CRM is down');
  }
  const { subscribers } = await guide.block<Sample>(0, { orchd });
  queue = await createTestQueue({ handlers: subscribers.map((job) => job.handler(handle)), maxAttempts: 2, log, ...options });
  const sample = await guide.block<Sample>(0, { orchd }, { queue });
  async function takeRuns(afterMs = 0): Promise<string[]> {
    await queue.drain();
    await queue.advance(afterMs);
    return runs.splice(0).sort();
  }
  return { ...sample, takeRuns };
}

it('runs each subscriber once, whether the repeat arrives at once, during a backoff or after a job is dead', async () => {
  const { onOrderPaid, takeRuns } = await open();
  await Promise.all([onOrderPaid(EVENT), onOrderPaid(EVENT)]);
  expect(await takeRuns()).toEqual(['crm.update', 'receipt.send', 'stock.reserve']);
  await onOrderPaid({ ...EVENT, delivery: 3 });
  expect(await takeRuns(HOUR_MS)).toEqual(['crm.update']);
  await onOrderPaid({ ...EVENT, delivery: 4 });
  expect(await takeRuns(HOUR_MS)).toEqual([]);
  expect(await queue.counts('default')).toMatchObject({ done: 2, dead: 1 });

  await expect(onOrderPaid({ ...EVENT, order: 4712 })).rejects.toMatchObject({ code: 'conflict' });
  await onOrderPaid({ ...EVENT, id: 'evt_2' });
  expect(await takeRuns()).toHaveLength(3);
});

it('reaches only a new subscriber with a repeat, even if a finished job was removed', async () => {
  const { subscribers, onOrderPaid, takeRuns } = await open();
  subscribers[0] = orchd.defineJob(subscribers[0]!.type, { removeOnDone: true });
  const [added] = subscribers.splice(1, 1);
  await onOrderPaid(EVENT);
  expect(await takeRuns(HOUR_MS)).toEqual(['crm.update', 'crm.update', 'receipt.send']);

  subscribers.push(added!);
  await expect(onOrderPaid({ ...EVENT, order: 4712 })).rejects.toMatchObject({ code: 'conflict' });
  expect(await takeRuns(HOUR_MS)).toEqual([]);
  await onOrderPaid(EVENT);
  expect(await takeRuns(HOUR_MS)).toEqual(['stock.reserve']);
});

it.each<[string, TestQueueOptions, number]>([
  // A test queue keeps finished jobs forever, unless the option is present.
  ['a day by default', { keepFinishedMs: undefined }, 24],
  ['as long as keepFinishedMs', { keepFinishedMs: 96 * HOUR_MS }, 96],
])('protects done jobs for %s, and a dead job beyond that', async (_, options, hours) => {
  const { onOrderPaid, takeRuns } = await open(options);
  await onOrderPaid(EVENT);
  await takeRuns((hours - 1) * HOUR_MS);
  await onOrderPaid(EVENT);
  expect(await takeRuns(2 * HOUR_MS)).toEqual([]);
  await onOrderPaid(EVENT);
  expect(await takeRuns()).toEqual(['receipt.send', 'stock.reserve']);
});

it('runs a subscriber for each of two events with the same id', async () => {
  const { event, subscribers, takeRuns } = await open();
  for (const name of ['paid', 'refunded', 'paid']) await queue.enqueueMany(event(name, subscribers.slice(0, 1))('4711', { order: 4711 }));
  expect(await takeRuns()).toEqual(['receipt.send', 'receipt.send']);
  expect((await queue.search({ meta: { event: 'refunded' } })).jobs).toHaveLength(1);
});

it('requires a payload that satisfies every subscriber', () => {
  const errors = typeErrors(`${guide.source()}
    declare const queue: import('orchd').Queue;
    const shipped = event('shipped', [...subscribers, defineJob<{ order: number; email: string }>('notify'), defineJob('audit')]);
    shipped('complete', { order: 1, email: 'ada@example.org' });
    shipped('incomplete', { order: 1 });`);
  expect(errors).toEqual([expect.stringContaining("shipped('incomplete'")]);
});

describePostgres('a publisher that is killed', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());

  async function jobsAfterKill(lastStatement: string): Promise<number> {
    const publisher = `
      ${transformSync(guide.source(), { jsc: { parser: { syntax: 'typescript' }, target: 'es2022' } }).code}
      import { createQueue } from 'orchd';
      import pg from 'pg';
      const queue = await createQueue({ storage: 'postgres', postgresUrl: '${server.url()}' });
      const transaction = new pg.Client('${server.url()}');
      await transaction.connect();
      await transaction.query('BEGIN');
      await queue.enqueueMany(orderPaid('evt_1', { order: 4711 }), { transaction });
      await transaction.query('${lastStatement}');
      process.kill(process.pid, 'SIGKILL');`;
    const running = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', publisher], { cwd: import.meta.dirname });
    await expect(running).rejects.toMatchObject({ signal: 'SIGKILL' });
    return (await server.do('SELECT FROM orchd.job')).length;
  }

  it('leaves no job before its commit, all jobs after it, and no more after a repeat', async () => {
    expect([await jobsAfterKill('SELECT 1'), await jobsAfterKill('COMMIT'), await jobsAfterKill('COMMIT')]).toEqual([0, 3, 3]);
  });
});
