import { Redis } from 'ioredis';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';

/** The persistence settings that are compared. */
export const MODES = {
  none: { title: 'without persistence', args: ['--appendonly', 'no'] },
  always: { title: 'appendfsync always', args: ['--appendonly', 'yes', '--appendfsync', 'always'] },
};

const EVERY_SECOND = { args: ['--appendonly', 'yes', '--appendfsync', 'everysec'] };

/**
 * Starts a Redis server in one of the `MODES` or with `everysec`, by default on a free port. It is killed by `stop`, or when this process
 * exits. `wrapper` is a command that runs the server, such as a profiler.
 */
export async function startRedis(mode, folder, port, wrapper = []) {
  port ??= await freePort();
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', '', ...(MODES[mode] ?? EVERY_SECOND).args];
  const [program, ...rest] = [...wrapper, 'redis-server', ...args];
  const child = spawn(program, rest, { stdio: ['ignore', 'pipe', 'inherit'] });
  const kill = () => child.kill('SIGKILL');
  process.once('exit', kill);
  await new Promise((resolve, reject) => {
    child.once('error', () => reject(new Error(`this benchmark needs ${program}, which was not found`)));
    child.once('exit', (code) => reject(new Error(`redis-server exited with ${code}`)));
    let output = '';
    child.stdout.on('data', (chunk) => {
      output += chunk;
      if (output.includes('Ready to accept connections')) resolve();
    });
  });
  const redis = new Redis({ port, host: '127.0.0.1', protocol: 2 });
  return {
    port,
    pid: child.pid,
    redis,
    empty: () => redis.flushall(),
    async stop() {
      redis.disconnect();
      process.off('exit', kill);
      kill();
      await once(child, 'close');
    },
  };
}

async function freePort() {
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address();
  await new Promise((resolve) => probe.close(resolve));
  return port;
}
