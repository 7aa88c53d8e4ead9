import { jest } from '@jest/globals';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { closeClient, connectClient } from './client.js';
import { runPrepared, runTogether, shapeOf } from './prepared-call.js';
import { statementError } from './server-errors.js';

describePostgres('calls that write their own protocol messages', () => {
  let server: PostgresServer;
  let client: pg.Client;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    client = await connectClient({ url: server.url(), schema: 'orchd' });
  });
  afterAll(async () => {
    await closeClient(client);
    await server.stop();
  });

  it('sends and returns the same values as pg', async () => {
    const text = 'SELECT item, $2::text AS text, $3::bigint AS number, $4::bool AS flag, $5::int[] AS list FROM unnest($1::text[]) AS item';
    const strings = ['', 'NULL', 'a"b', 'a\\b', '{a,b}', ' é\n', "'"];
    for (const string of strings) {
      const values = [[...strings, null, undefined], string || null, 2 ** 53 - 1, string === '', [1, -2]];
      const { fields, rows } = await client.query({ name: 'values', text, values });
      expect(rows).toHaveLength(strings.length + 2);
      expect(await runPrepared(client, { name: 'values', text }, shapeOf(fields), values)).toEqual(rows);
    }
  });

  it('gets the strings of an array back unchanged, except for lone surrogates, which UTF-8 cannot encode', async () => {
    const large = JSON.stringify(Array.from({ length: 5000 }, (_, id) => ({ id, text: 'a "b" \\ \n é 😀' })));
    const strings = ['', 'NULL', '"\\', '\\n', '\u2028\x7f😀', '\b\t\n\x10\x1f"\\', '"\ud800', '\udc00\\', large, `${large}\n`];
    const [rows] = await runTogether(client, [], 'SELECT unnest($1::text[]) AS item', [strings]);
    expect(rows).toEqual(strings.map((string) => ({ item: string.toWellFormed() })));
  });

  it('rejects if the commit fails after the rows were sent, and leaves the connection usable', async () => {
    await client.query('CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
    const insert = { name: 'insert', text: 'INSERT INTO once VALUES ($1) RETURNING n' };
    const { fields } = await client.query({ ...insert, values: [1] });
    await expect(runPrepared(client, insert, shapeOf(fields), [1])).rejects.toMatchObject({ code: '23505' });
    expect(await runPrepared(client, insert, shapeOf(fields), [2])).toEqual([{ n: 2 }]);
  });

  it('neither prepares statements nor pipelines BEGIN on PGlite', async () => {
    await client.query(`CREATE ROLE lite LOGIN SUPERUSER; ALTER ROLE lite SET search_path = public, pg_catalog;
      CREATE FUNCTION version() RETURNS text RETURN 'PostgreSQL 19.0 (PGlite 0.6.3) on wasm32-unknown-emscripten'`);
    const adapter = new PostgresStorageAdapter({ url: server.url('lite') });
    await adapter.open();
    const parse = jest.spyOn(pg.Connection.prototype, 'parse');
    try {
      await adapter.enqueue([{ queue: 'default', type: 'noop', payload: '{}' }]);
      expect(parse).toHaveBeenCalled();
      expect(parse.mock.calls.filter(([{ name, text }]) => Boolean(name) || text.startsWith('BEGIN'))).toEqual([]);
    } finally {
      parse.mockRestore();
      await adapter.close();
    }
  });

  it.each(['PREPARE twice AS SELECT; PREPARE twice AS SELECT', 'EXECUTE missing'])('recommends pool_mode after %s', async (text) => {
    expect(await client.query(text).catch(statementError)).toMatchObject({ message: expect.stringContaining('pool_mode=transaction') });
  });

  it('applies a timeout that is set in the same flush', async () => {
    const sleeping = runTogether(client, ['BEGIN', 'SET LOCAL statement_timeout = 50'], 'SELECT pg_sleep($1)', [10]);
    await expect(sleeping).rejects.toMatchObject({ code: '57014' });
    await client.query('ROLLBACK');
  });

  it('shows its statement to a tracer, and finishes through the callback that the tracer has wrapped', async () => {
    const divide = { name: 'divide', text: 'SELECT 6 / $1::int AS n' };
    const shape = shapeOf((await client.query({ ...divide, values: [1] })).fields);
    const spans: unknown[] = [];
    const query = (call: pg.QueryConfig, callback: (error: unknown, result: unknown) => void): void =>
      client.query(call, (error, result) => {
        spans.push([call.name, call.text, error?.message]);
        callback(error, result);
      });
    const traced = { query } as pg.Client;
    expect(await runTogether(traced, ['BEGIN'], divide.text, [2], ['COMMIT'])).toEqual([[], [{ n: 3 }], []]);
    await expect(runPrepared(traced, divide, shape, [0])).rejects.toThrow('division by zero');
    expect(spans).toEqual([
      ['', divide.text, undefined],
      ['divide', divide.text, 'division by zero'],
    ]);
  });
});
