import type pg from 'pg';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { closeClient, connectClient } from './client.js';
import { runPrepared, shapeOf } from './prepared-call.js';

describePostgres('runPrepared', () => {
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
      expect(await runPrepared(client, 'values', shapeOf(fields), values)).toEqual(rows);
    }
  });

  it('rejects if the commit fails after the rows were sent, and leaves the connection usable', async () => {
    await client.query('CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
    const { fields } = await client.query({ name: 'insert', text: 'INSERT INTO once VALUES ($1) RETURNING n', values: [1] });
    await expect(runPrepared(client, 'insert', shapeOf(fields), [1])).rejects.toMatchObject({ code: '23505' });
    expect(await runPrepared(client, 'insert', shapeOf(fields), [2])).toEqual([{ n: 2 }]);
  });
});
