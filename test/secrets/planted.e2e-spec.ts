// Plants a secret in each kind of failure, at each place where an application's code can throw, and searches everything that orchd reports.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { IsEmail, MinLength, validateOrReject } from 'class-validator';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import knexOf from 'knex';
import { Kysely, PostgresDialect, sql as kyselySql } from 'kysely';
import { createQueue, type AnyTransaction, type Job, type Queue, type WorkflowContext } from 'orchd';
import { traceEnqueue, traceJobs } from 'orchd/otel';
import pg from 'pg';
import { DataSource } from 'typeorm';
import * as v from 'valibot';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { eventually, ServiceFixture, type ServiceProcess } from '../harness/index.js';

jest.setTimeout(300_000);

const SECRET = 'tr0ub4dor';
async function rejectWith(value: unknown): Promise<never> {
  throw await value;
}
const READ_ONLY = 'SET TRANSACTION READ ONLY';

class Signup {}
IsEmail()(Signup.prototype, 'email');
MinLength(12, { message: 'password $value is too short' })(Signup.prototype, 'password');

describePostgres('a secret in a failure', () => {
  const orchd = new ServiceFixture('file');
  const logged: string[] = [];
  const exporter = new InMemorySpanExporter();
  const tracerProvider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
  let server: PostgresServer;
  let queue: Queue;
  let api: ServiceProcess;
  let pool: pg.Pool;
  let knex: ReturnType<typeof knexOf>;
  let kysely: Kysely<object>;
  let typeorm: DataSource;

  const enqueue = (transaction: AnyTransaction) => queue.enqueue({ type: 'handler', payload: { token: SECRET } }, { transaction });
  const [READ_ONLY_REASON, UUID_REASON] = [/read-only transaction/, /invalid input syntax for type uuid/];
  /** Each failure, and the reason that its error must keep. */
  const FAILURES: Record<string, [fail: () => Promise<unknown>, reason: RegExp]> = {
    'class-validator': [
      () => validateOrReject(Object.assign(new Signup(), { email: 'x', password: SECRET })),
      /email must be an email.*too short/,
    ],
    'the issues of Valibot': [() => rejectWith(v.safeParse(v.object({ pin: v.number() }), { pin: SECRET }).issues), /Expected number/],
    'an enqueue with Drizzle': [() => drizzle(pool).transaction((tx) => tx.execute(READ_ONLY).then(() => enqueue(tx))), READ_ONLY_REASON],
    'an enqueue with TypeORM': [() => typeorm.transaction((tx) => tx.query(READ_ONLY).then(() => enqueue(tx))), READ_ONLY_REASON],
    'an enqueue with Knex': [() => knex.transaction((tx) => tx.raw(READ_ONLY).then(() => enqueue(tx))), READ_ONLY_REASON],
    'an enqueue with Kysely': [
      () =>
        kysely.transaction().execute((tx) =>
          kyselySql
            .raw(READ_ONLY)
            .execute(tx)
            .then(() => enqueue(tx)),
        ),
      READ_ONLY_REASON,
    ],
    'a query of Drizzle': [() => drizzle(pool).execute(sql`select ${SECRET}::uuid`), UUID_REASON],
    'a query of TypeORM': [() => typeorm.query<unknown>('select $1::uuid', [SECRET]), UUID_REASON],
    'a query of Knex': [(): Promise<unknown> => Promise.resolve(knex.raw(knex.raw('select ?::uuid', [SECRET]).toQuery())), UUID_REASON],
    'a query of Kysely': [() => kyselySql`select ${SECRET}::uuid`.execute(kysely), UUID_REASON],
  };
  const failIn = ({ payload }: Job) => FAILURES[payload as string]![0]();
  const PLACES = {
    handler: failIn,
    step: (job: Job, ctx: WorkflowContext) => ctx.step('call', () => failIn(job), { maxAttempts: 1 }),
    'caught-step': (job: Job, ctx: WorkflowContext) => ctx.step('call', () => failIn(job)).catch(() => ctx.step('fallback', () => 1)),
    'clean-up': { cancelOnFailure: true, handle: failIn, onCancel: failIn, backoff: { delayMs: 0 } },
    listener: () => undefined,
  };

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    pool = new pg.Pool({ connectionString: server.url() });
    knex = knexOf({ client: 'pg', connection: server.url() });
    kysely = new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString: server.url() }) }) });
    typeorm = await new DataSource({ type: 'postgres', url: server.url() }).initialize();
    const note = (line: string) => logged.push(line);
    queue = await createQueue({
      storage: 'postgres',
      postgresUrl: server.url(),
      log: { debug: note, warn: note, error: note },
      maxAttempts: 1,
      middleware: [traceJobs({ tracerProvider })],
      enqueueMiddleware: [traceEnqueue({ tracerProvider })],
      handlers: PLACES,
    });
    queue.on('done', failIn, { type: 'listener' });
    api = await orchd.start({ storage: 'memory', flags: ['--role', 'api', '--storage', 'postgres', '--postgres-url', server.url()] });
  });

  afterAll(async () => {
    await api.kill();
    await Promise.all([queue.close(), pool.end(), knex.destroy(), kysely.destroy(), typeorm.destroy(), tracerProvider.shutdown()]);
    await server.stop();
  });

  const read = async (path: string) => (await fetch(api.url + path, { headers: { connection: 'close' } })).text();

  it.each(Object.keys(FAILURES))('of %s is in no job, timeline, log line, metric or span', async (failure) => {
    const seen: Record<string, string> = {};
    for (const type of Object.keys(PLACES)) {
      const { id } = await queue.enqueue({ type, payload: failure });
      await queue.waitFor(id, { timeoutMs: 120_000 });
      if (type === 'listener') await eventually('the listener', () => logged.some((line) => line.includes(`failed for job ${id}`)));
      const saved = JSON.stringify(await queue.saved(id, { of: 'steps' }));
      seen[type] =
        (await read(`/jobs/${id}`)) + (await read(`/jobs/${id}/timeline`)) + saved + logged.filter((line) => line.includes(id)).join();
      // A caught failure is saved without its cause, which has the reason of Drizzle's error.
      expect(seen[type]).toMatch(type === 'caught-step' && failure === 'a query of Drizzle' ? /Failed query/ : FAILURES[failure]![1]);
    }
    await tracerProvider.forceFlush();
    seen.spans = JSON.stringify(exporter.getFinishedSpans().map(({ attributes, events, status }) => [attributes, events, status]));
    expect(seen.spans).toMatch(FAILURES[failure]![1]);
    Object.assign(seen, { metrics: await read('/metrics'), errors: await read('/errors'), log: logged.join() });
    expect(seen.metrics).toContain('orchd_dead_jobs');
    expect(
      Object.entries(seen).flatMap(([place, text]) =>
        text.includes(SECRET) ? [`${place}: ${new RegExp(`.{0,200}${SECRET}`).exec(text)![0]}`] : [],
      ),
    ).toEqual([]);
  });
});
