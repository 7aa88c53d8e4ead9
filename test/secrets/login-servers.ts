// Servers that require a login, with the operations that a manager of secrets performs on them.
import { PgBouncer } from '../../libs/storage/src/adapters/postgres/connection/pgbouncer.fixture.js';
import { PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import type { Credentials } from 'orchd/storage';
import { migratePostgres } from 'orchd/storage/migration';
import { Guide } from '../harness/guide.js';

export type Login = Required<Credentials>;

export interface LoginServer {
  readonly storage: 'redis' | 'postgres';
  url(login?: Login): string;
  create(login: Login): Promise<unknown>;
  /** Redis closes the user's connections. PostgreSQL leaves them open without any privileges. */
  drop(user: string): Promise<unknown>;
  /** Also closes the user's connections. */
  setPassword(login: Login): Promise<unknown>;
  stop(): Promise<unknown>;
}

const userInfo = (login?: Login): string => (login ? `${login.user}:${encodeURIComponent(login.password)}@` : '');

export async function startRedis(topology: 'single' | 'sentinel' | 'cluster'): Promise<LoginServer> {
  const nodes = topology === 'cluster' ? await RedisServer.startCluster(3) : [await RedisServer.start()];
  const sentinel = topology === 'sentinel' ? await RedisServer.startSentinel(`sentinel monitor jobs 127.0.0.1 ${nodes[0]!.port} 1`) : null;
  const everywhere = (...command: string[]) => Promise.all(nodes.map((node) => node.do(...command)));
  const create = ({ user, password }: Login) => everywhere('ACL', 'SETUSER', user, 'reset', 'on', `>${password}`, '~*', '&*', '+@all');
  // The default user can still administer the server, but cannot reach any job.
  await everywhere('ACL', 'SETUSER', 'default', 'resetkeys');
  return {
    storage: 'redis',
    url: (login) =>
      sentinel
        ? `redis+sentinel://${userInfo(login)}127.0.0.1:${sentinel.port}/jobs`
        : `redis://${userInfo(login)}127.0.0.1:${nodes[0]!.port}`,
    create,
    drop: (user) => everywhere('ACL', 'DELUSER', user),
    setPassword: (login) => create(login).then(() => everywhere('CLIENT', 'KILL', 'USER', login.user)),
    stop: () => Promise.all([sentinel?.stop(), ...nodes.map((node) => node.stop())]),
  };
}

export async function startPostgres(isPooled: boolean): Promise<LoginServer & Pick<PostgresServer, 'do'>> {
  const server = await PostgresServer.start('fsync=off');
  const [{ hba_file: rules }] = (await server.do('SHOW hba_file')) as [{ hba_file: string }];
  await server.do(`COPY (VALUES ('host all postgres all trust'), ('host all all all scram-sha-256')) TO '${rules}'`);
  await server.do('SELECT pg_reload_conf(); CREATE ROLE jobs');
  await migratePostgres({ postgresUrl: server.url('nobody'), credentials: () => ({ user: 'postgres', password: 'any' }) }, 'jobs');
  const pooler = isPooled ? await PgBouncer.start(server, 'transaction', { checksPasswords: true }) : null;
  const createRole = new Guide('storages/logins.md').section('Temporary users on PostgreSQL').source(0, 'sql');
  return {
    storage: 'postgres',
    do: server.do.bind(server),
    url: (login) => (pooler?.url ?? server.url()).replace('postgres@', userInfo(login)),
    create: ({ user, password }) => server.do(createRole.replace('temporary_user', user).replace('SECRET', password)),
    drop: (user) => server.do(`DROP ROLE ${user}`),
    async setPassword({ user, password }) {
      await server.do(`ALTER ROLE ${user} PASSWORD '${password}'`);
      await server.do(`SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename = '${user}'`);
    },
    stop: () => Promise.all([pooler?.stop(), server.stop()]),
  };
}
