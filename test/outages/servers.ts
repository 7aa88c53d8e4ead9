// Real servers that can be taken away from all workers at once.
import { setTimeout } from 'node:timers/promises';
import type { StorageSettings } from 'orchd';
import { PgBouncer } from '../../libs/storage/src/adapters/postgres/connection/pgbouncer.fixture.js';
import { PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { eventually, freePort, type ServiceFixture } from '../harness/index.js';

export type Storage = 'redis' | 'postgres' | 'pgbouncer' | 'remote';
export type Outage = 'restart' | 'freeze' | 'failover';

export interface Site {
  readonly settings: StorageSettings;
  /** Resolves when the server is back. `during` runs once it has gone. */
  interrupt(ms: number, during?: () => unknown): Promise<void>;
  close(): Promise<void>;
}

interface Server {
  readonly port: number;
  kill(): Promise<unknown>;
  begin(): Promise<unknown>;
  freeze(isFrozen: boolean): unknown;
  /** Starts a replica, and resolves with a function that promotes it once it has caught up and `kill` has run. */
  replicate?(): Promise<(kill: () => Promise<unknown>) => Promise<number>>;
}

type Closers = (() => Promise<unknown>)[];

async function redis(closers: Closers): Promise<Server> {
  const primary = await RedisServer.start('--appendonly', 'yes', '--repl-diskless-sync-delay', '0');
  closers.push(() => primary.stop());
  return Object.assign(primary, {
    async replicate() {
      const replica = await RedisServer.start('--appendonly', 'yes', '--replicaof', '127.0.0.1', String(primary.port));
      closers.push(() => replica.stop());
      return async (kill: () => Promise<unknown>) => {
        await primary.do('SET', 'mark', 1);
        await eventually('the replica', () => replica.do('EXISTS', 'mark').catch(() => 0));
        await kill();
        await replica.do('REPLICAOF', 'NO', 'ONE');
        return replica.port;
      };
    },
  });
}

async function postgres(closers: Closers): Promise<Server> {
  const primary = await PostgresServer.start('fsync=off');
  closers.push(() => primary.stop());
  return Object.assign(primary, {
    kill: () => primary.crash(),
    async replicate() {
      const replica = await primary.replica();
      closers.push(() => replica.stop());
      return async (kill: () => Promise<unknown>) => {
        await primary.do('CREATE TABLE mark ()');
        await eventually('the replica', () => replica.do('TABLE mark').catch(() => false));
        await kill();
        await replica.do('SELECT pg_promote()');
        return replica.port;
      };
    },
  });
}

async function service(orchd: ServiceFixture): Promise<Server> {
  const options = { storage: 'wal', dataDir: orchd.folder(), port: await freePort(), flags: ['--role', 'api', '--remote-types', 'job.*'] };
  let process = await orchd.start(options);
  return {
    port: options.port,
    kill: () => process.kill(),
    begin: async () => (process = await orchd.start(options)),
    freeze: (isFrozen) => process.signal(isFrozen ? 'SIGSTOP' : 'SIGCONT'),
  };
}

/** A failover keeps the address, and leaves the old connections silent, as a lost machine does. */
export async function startSite(storage: Storage, outage: Outage, orchd: ServiceFixture): Promise<Site> {
  const closers: Closers = [];
  const server = await (storage === 'remote' ? service(orchd) : storage === 'redis' ? redis(closers) : postgres(closers));
  const promote = outage === 'failover' ? await server.replicate!() : null;
  const proxy = promote && (await TcpProxy.before(server.port));
  if (proxy) closers.push(() => proxy.close());
  const { port } = proxy ?? server;
  const pooler = storage === 'pgbouncer' ? await PgBouncer.start({ port }, 'transaction') : null;
  if (pooler) closers.push(() => pooler.stop());
  const settings: Record<Storage, StorageSettings> = {
    redis: { storage: 'redis', redisUrl: `redis://127.0.0.1:${port}` },
    postgres: { storage: 'postgres', postgresUrl: `postgres://postgres@127.0.0.1:${port}/postgres` },
    pgbouncer: { storage: 'postgres', postgresUrl: pooler?.url },
    remote: { storage: 'remote', remoteUrl: `http://127.0.0.1:${port}` },
  };
  return {
    settings: settings[storage],
    async interrupt(ms, during) {
      const wait = () => Promise.all([during?.(), setTimeout(ms)]);
      if (promote) {
        // A pooler would keep its silent connections until its own timeouts, so it sees them close.
        proxy!.targetPort = await promote(() => {
          proxy![pooler ? 'cut' : 'strand']();
          return server.kill().then(wait);
        });
        proxy!.heal();
      } else if (outage === 'freeze') {
        server.freeze(true);
        await wait().finally(() => server.freeze(false));
      } else
        await server
          .kill()
          .then(wait)
          .then(() => server.begin());
    },
    async close() {
      for (const close of closers.reverse()) await close();
    },
  };
}
