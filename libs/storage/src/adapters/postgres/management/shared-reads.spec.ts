import { jest } from '@jest/globals';
import pg from 'pg';
import { LIMITS, type SavedKind } from '../../../contract/index.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

describePostgres('concurrent reads of saved values', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let queues = 0;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    adapter = new PostgresStorageAdapter({ url: server.url() });
    await adapter.open();
  });

  afterEach(() => jest.restoreAllMocks());

  afterAll(async () => {
    await adapter.close();
    await server.stop();
  });

  /** Each job gets this many children, and as many steps of 10 kB. */
  async function started(counts: number[]): Promise<string[]> {
    const job = { queue: `queue-${++queues}`, type: 'noop', payload: '{}' };
    await adapter.enqueue(counts.map(() => job));
    const leases = await adapter.claim({ queue: job.queue, limit: counts.length, owner: 'spec', leaseMs: 600_000 });
    for (const [i, lease] of leases.entries()) {
      const names = Array.from({ length: counts[i]! }, (_, n) => `step-${n}`);
      await Promise.all(names.map((name) => adapter.save(lease, name, `${lease.id} ${name}`.padEnd(10_000))));
      await adapter.enqueue(
        names.map(() => ({ ...job, queue: 'children', parent: lease.id })),
        { lease },
      );
    }
    return leases.map(({ id }) => id);
  }

  /** Checks that reading all jobs at once gives the same pages as reading each alone, and resolves with how many statements that took. */
  async function statementsFor(ids: string[], of: SavedKind): Promise<number> {
    const read = (id: string) => adapter.saved(id, { of, maxBytes: LIMITS.largeSavedBytes });
    const separate: unknown[] = [];
    for (const id of ids) separate.push(await read(id));
    const query = jest.spyOn(pg.Client.prototype, 'query');
    expect(await Promise.all(ids.map(read))).toEqual(separate);
    return query.mock.calls.filter(([sent]) => /orchd_(saved|open)_/.test(String((sent as { name?: string }).name))).length;
  }

  it.each(['steps', 'open'] as const)('share one statement for small pages of %s', async (of) => {
    expect(await statementsFor([...(await started([1, 1, 1, 1])), 'missing'], of)).toBe(1);
  });

  it('repeat the read of a page with many steps', async () => {
    expect(await statementsFor(await started([64, 65, 200]), 'steps')).toBe(3);
  });

  it('share one statement for a few pages of 400 kB', async () => {
    expect(await statementsFor(await started([40, 40, 1]), 'steps')).toBe(1);
  });

  it.each(['steps', 'open'] as const)('repeat only the read of a large page of %s, and receive its rows once', async (of) => {
    // The missing jobs reduce each call's part of the reply to less than 400 kB.
    const ids = [...(await started([1, 40, 1, 1])), ...Array.from({ length: 100 }, (_, i) => `missing-${i}`)];
    expect(await statementsFor(ids, of)).toBe(2);
    const receive = jest.spyOn(pg.Connection.prototype, 'emit');
    const pages = await Promise.all(ids.map((id) => adapter.saved(id, { of })));
    const names = pages.flatMap(({ values }) => values.map(({ name }) => name));
    const rows = receive.mock.calls.filter(([event]) => event === 'dataRow').map(([, row]) => (row as { fields: string[] }).fields);
    expect(rows.filter((fields) => fields.some((field) => names.includes(field)))).toHaveLength(43);
  });
});
