import type { StorageAdapter } from '../../contract/index.js';
import { describeStorageAdapter, type StorageFixture } from '../../testing/index.js';
import { describePostgres, PostgresServer } from './postgres-server.fixture.js';
import { PostgresStorageAdapter } from './postgres.adapter.js';

describePostgres('PostgreSQL', () => {
  let server: PostgresServer;
  let cases = 0;

  beforeAll(async () => {
    // Only the server crashes here, not the machine, so its writes survive without fsync.
    server = await PostgresServer.start('fsync=off');
  });

  afterAll(async () => {
    await server.stop();
  });

  /** Each case gets its own schema. */
  async function create(): Promise<StorageFixture> {
    const schema = `kit_${++cases}`;
    const adapters: StorageAdapter[] = [];
    const connect = (): StorageAdapter => {
      const adapter = new PostgresStorageAdapter({ url: server.url(), schema });
      adapters.push(adapter);
      return adapter;
    };
    const opened = async (): Promise<StorageAdapter> => {
      const adapter = connect();
      await adapter.open();
      return adapter;
    };
    return {
      adapter: connect(),
      advance: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
      async reopen() {
        await adapters.at(-1)!.close();
        return opened();
      },
      async crash() {
        await server.crash();
        await server.begin();
        return opened();
      },
      second: opened,
      async dispose() {
        await Promise.all(adapters.map((adapter) => adapter.close()));
      },
    };
  }

  describeStorageAdapter('PostgresStorageAdapter', { create });
});
