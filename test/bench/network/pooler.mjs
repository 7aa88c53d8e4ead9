import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, reachable } from '../lib/postgres-server.mjs';

/** Starts PgBouncer in transaction mode in front of the server of `url`. Resolves with the same URL through the pooler. */
export async function startPooler(url, folder) {
  const address = new URL(url);
  const port = await freePort();
  const [users, config] = [join(folder, 'users.txt'), join(folder, 'pgbouncer.ini')];
  const settings = {
    listen_addr: '127.0.0.1',
    listen_port: port,
    unix_socket_dir: '',
    auth_type: 'trust',
    auth_file: users,
    pool_mode: 'transaction',
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}`);
  writeFileSync(users, `"${address.username}" ""\n`);
  writeFileSync(config, ['[databases]', `* = host=127.0.0.1 port=${address.port}`, '[pgbouncer]', ...lines].join('\n'));
  const child = spawn('pgbouncer', process.getuid() === 0 ? ['--user=postgres', config] : [config], { stdio: 'ignore' });
  await once(child, 'spawn');
  const kill = () => child.kill('SIGKILL');
  process.once('exit', kill);
  await reachable(port);
  address.port = port;
  return {
    url: address.href,
    stop() {
      process.off('exit', kill);
      kill();
    },
  };
}
