import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { drizzle } from 'drizzle-orm/node-postgres';
import { bigint, customType, date, interval, jsonb, numeric, pgTable, timestamp } from 'drizzle-orm/pg-core';
import { createQueue, type Job, type WorkflowContext } from 'orchd';
import pg from 'pg';
import { DataSource, EntitySchema } from 'typeorm';
import { describeValue } from '../../libs/queue/src/job/typed-values.fixture.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { eventually } from '../harness/index.js';

const TABLE = `
  CREATE TABLE invoice (
    id bigint PRIMARY KEY, paid timestamptz, due date, total numeric, pdf bytea, details jsonb, reminders timestamptz[], items bigint[], term interval
  );
  INSERT INTO invoice VALUES
    (9007199254740993, '2027-02-01 08:00:00.123+01', '2027-03-01', 19.90, '\\x00ff25', '{"sent": "2027-02-01T07:00:00.000Z", "10": [1], "2": null}',
     '{2027-02-08 08:00Z, 2027-02-15 08:00Z}', '{1, 9007199254740995}', '1 month 2 days 03:04:05.5');
  INSERT INTO invoice (id) VALUES (1)`;

const invoices = pgTable('invoice', {
  id: bigint({ mode: 'bigint' }).primaryKey(),
  paid: timestamp({ withTimezone: true }),
  due: date({ mode: 'date' }),
  total: numeric(),
  pdf: customType<{ data: Buffer }>({ dataType: () => 'bytea' })(),
  details: jsonb(),
  reminders: timestamp({ withTimezone: true }).array(),
  items: bigint({ mode: 'bigint' }).array(),
  term: interval(),
});

class Invoice {}
const INVOICE = new EntitySchema<Record<string, unknown>>({
  name: 'Invoice',
  target: Invoice,
  tableName: 'invoice',
  columns: {
    id: { type: 'bigint', primary: true },
    paid: { type: 'timestamptz' },
    due: { type: 'date' },
    total: { type: 'numeric' },
    pdf: { type: 'bytea' },
    details: { type: 'jsonb' },
    reminders: { type: 'timestamptz', array: true },
    items: { type: 'bigint', array: true },
    term: { type: 'interval' },
  },
});

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };

describePostgres('a step and a cursor', () => {
  let server: PostgresServer;
  let pool: pg.Pool;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    pool = new pg.Pool({ connectionString: server.url() });
    await pool.query(TABLE);
  });
  afterAll(async () => {
    await pool.end();
    await server.stop();
  });

  const libraries: Record<string, () => Promise<unknown>> = {
    pg: async () => (await pool.query('SELECT * FROM invoice')).rows as unknown[],
    Drizzle: () => drizzle(pool).select().from(invoices),
    async TypeORM() {
      const dataSource = await new DataSource({ type: 'postgres', url: server.url(), entities: [INVOICE] }).initialize();
      return dataSource.manager.find(INVOICE).finally(() => dataSource.destroy());
    },
  };

  it.each(Object.entries(libraries))('return the rows of %s, in the first run and in a replay', async (_, load) => {
    const rows = describeValue(await load());
    expect(rows).toMatch(/9007199254740993.*Date "2027-02-01T07:00:00.123Z".*"19.90".*Buffer\(number 0,number 255,number 37\)/);
    const seen: string[] = [];
    async function bill(_: Job, ctx: WorkflowContext): Promise<void> {
      const saved = await ctx.step('load', load);
      if ((await ctx.cursor()) === undefined) await ctx.save(await load());
      seen.push(describeValue(saved), describeValue(await ctx.cursor()));
      await ctx.waitForSignal('replay');
    }
    await using queue = await createQueue({ storage: 'postgres', postgresUrl: server.url(), log, maxAttempts: 1, handlers: { bill } });
    const { id } = await queue.enqueue({ type: 'bill' });
    await eventually('the wait', async () => /delayed|dead/.test((await queue.get(id))!.state));
    await queue.signal(id, 'replay');
    await queue.result(id);
    expect(seen).toEqual(Array(4).fill(rows));
  });
});
