import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../../../free-port.fixture.js';
import { postgresUser, type PostgresServer } from '../postgres-server.fixture.js';

export const hasPgBouncer = spawnSync('pgbouncer', ['--version']).error === undefined;

/** A temporary PgBouncer in front of a test server. */
export class PgBouncer {
  private constructor(
    private readonly port: number,
    private readonly dir: string,
    private readonly child: ChildProcess,
  ) {}

  /** With `checksPasswords`, it looks up each user's password on the server. */
  static async start(
    server: Pick<PostgresServer, 'port'>,
    mode: 'session' | 'transaction',
    { checksPasswords = false } = {},
  ): Promise<PgBouncer> {
    const dir = await mkdtemp(join(tmpdir(), 'orchd-pgbouncer-'));
    const port = await freePort();
    const { uid, gid } = postgresUser();
    writeFileSync(join(dir, 'users'), '"postgres" ""\n');
    writeFileSync(
      join(dir, 'ini'),
      `[databases]
* = host=127.0.0.1 port=${server.port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
${checksPasswords ? 'auth_type = scram-sha-256\nauth_user = postgres' : 'auth_type = trust'}
auth_file = ${join(dir, 'users')}
pool_mode = ${mode}
server_login_retry = 1
`,
    );
    if (uid !== undefined) chownSync(dir, uid, gid!);
    const child = spawn('pgbouncer', [join(dir, 'ini')], { ...postgresUser(), cwd: dir, stdio: ['ignore', 'ignore', 'pipe'] });
    let output = '';
    await new Promise<void>((resolve, reject) => {
      child.stderr.on('data', (chunk: Buffer) => {
        output += chunk.toString();
        if (output.includes('process up')) resolve();
      });
      child.once('exit', (code) => reject(new Error(`pgbouncer exited with ${code}: ${output}`)));
    });
    return new PgBouncer(port, dir, child);
  }

  get url(): string {
    return `postgres://postgres@127.0.0.1:${this.port}/postgres`;
  }

  async stop(): Promise<void> {
    const gone = once(this.child, 'close');
    this.child.kill('SIGKILL');
    await gone;
    await rm(this.dir, { recursive: true, force: true });
  }
}
