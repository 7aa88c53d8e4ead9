import type { StorageAdapter } from '../../contract/index.js';
import type { StorageFixture, StorageFixtureFactory } from '../../testing/index.js';
import { PostgresServer } from './postgres-server.fixture.js';
import { PostgresStorageAdapter } from './postgres.adapter.js';

/** Call this in the body of `describePostgres`. The servers are stopped after its last test. */
export function usePostgresKit(): StorageFixtureFactory {
  const servers: PostgresServer[] = [];
  const idle: PostgresServer[] = [];
  let cases = 0;

  afterAll(() => Promise.all(servers.map((server) => server.stop())));

  async function addServer(): Promise<PostgresServer> {
    // Only the server crashes here, not the machine, so its writes survive without fsync.
    const server = await PostgresServer.start('fsync=off');
    servers.push(server);
    return server;
  }

  /** Each case gets its own schema. It also has a server to itself while it runs, because it may crash the server. */
  async function create(): Promise<StorageFixture> {
    const server = idle.pop() ?? (await addServer());
    const schema = `kit_${++cases}`;
    const adapters: StorageAdapter[] = [];
    const connect = (): StorageAdapter => {
      // The kit treats an adapter as dead after a crash, so its calls must not wait for the restart.
      const adapter = new PostgresStorageAdapter({ url: server.url(), schema, outageWaitMs: 0 });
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
      timeScale: 2, // The cases share one event loop.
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
        idle.push(server);
      },
    };
  }

  return { create, sample: new PostgresStorageAdapter({ url: 'postgres://127.0.0.1:1/never-opened' }), concurrent: true };
}
