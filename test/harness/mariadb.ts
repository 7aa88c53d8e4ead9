import { existsSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { createConnection } from 'mysql2/promise';
import { command, type Need } from './describe-with.js';
import { byTier, eventually, type ServiceFixture } from './index.js';

/** On Debian, only root has this directory on the PATH. */
const SERVER = existsSync('/usr/sbin/mariadbd') ? '/usr/sbin/mariadbd' : 'mariadbd';

/** Only the full tier installs MariaDB, so other runs skip its tests even in CI. */
export const MARIADB = byTier<Need>({ short: { name: 'the full tier', met: false, optional: true }, full: command(SERVER) });

/** Starts a server on a Unix socket, and resolves with TypeORM's options for an empty database. The fixture stops the server. */
export async function startMariaDb(fixture: ServiceFixture) {
  const dir = fixture.folder();
  const socketPath = join(dir, 'socket');
  const server = fixture.launchBare({
    // Without accounts, the server can start in an empty directory.
    command: [SERVER, '--no-defaults', '--skip-networking', '--skip-grant-tables', '--innodb-log-file-size=8M'],
    flags: [`--datadir=${dir}`, `--socket=${socketPath}`, `--user=${userInfo().username}`],
  });
  let hasExited = false;
  void server.exited.then(() => (hasExited = true));
  await eventually('MariaDB to start', () => {
    if (hasExited) throw new Error(`MariaDB exited:\n${server.stderr}`);
    return server.stderr.includes('ready for connections');
  });
  const connection = await createConnection({ socketPath });
  await connection.query('CREATE DATABASE shop').finally(() => connection.end());
  return { type: 'mariadb', socketPath, database: 'shop' } as const;
}
