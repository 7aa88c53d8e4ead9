import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { freePort } from '../../free-port.fixture.js';

/** Debian installs the programs outside the PATH, in one directory per version. Set ORCHD_TEST_POSTGRES to use another directory. */
const DEBIAN = '/usr/lib/postgresql';
const TEMPLATES = join(import.meta.dirname, '../../../../../node_modules/.cache/postgres');
const READY = /database system is ready to accept (read-only )?connections/;

const run = promisify(execFile);
const folder = findPrograms();

function findPrograms(): string | null {
  const { ORCHD_TEST_POSTGRES, PATH = '' } = process.env;
  const debian = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => Number(b) - Number(a)) : [];
  const folders = [ORCHD_TEST_POSTGRES ?? '', ...PATH.split(':'), ...debian.map((version) => join(DEBIAN, version, 'bin'))];
  const found = folders.find((name) => name !== '' && existsSync(join(name, 'initdb')));
  return found === undefined ? null : dirname(realpathSync(join(found, 'initdb'))); // Only initdb may have a symlink.
}

export function describePostgres(title: string, body: () => void): void {
  if (folder !== null) return describe(title, body);
  if (process.env.CI !== 'true') return describe.skip(`${title} (needs PostgreSQL)`, body); // Only CI requires a server.
  describe(title, () => {
    it('finds PostgreSQL, which CI must have', () => {
      throw new Error('there is no initdb; apt-get install postgresql');
    });
  });
}

/** PostgreSQL does not run as root. */
export function postgresUser(): { uid?: number; gid?: number } {
  if (process.getuid?.() !== 0) return {};
  const id = (flag: string): number => Number(execFileSync('id', [flag, 'postgres'], { encoding: 'utf8' }));
  return { uid: id('-u'), gid: id('-g') };
}

/** A temporary PostgreSQL server on a free loopback port. `stop()` deletes its data. */
export class PostgresServer {
  readonly #dir: string;
  readonly #settings: readonly string[];
  #process: ChildProcess | null = null;

  private constructor(
    readonly port: number,
    dir: string,
    settings: readonly string[],
  ) {
    this.#dir = dir;
    this.#settings = settings;
  }

  /** @param settings Settings in the form of postgresql.conf, such as 'fsync=off'. */
  static async start(...settings: string[]): Promise<PostgresServer> {
    const dir = await ownFolder();
    await initialize(dir);
    const server = new PostgresServer(await freePort(), dir, settings);
    await server.begin();
    return server;
  }

  /** Starts a streaming replica of this server. `SELECT pg_promote()` turns it into a primary. */
  async replica(): Promise<PostgresServer> {
    const dir = await ownFolder();
    const args = ['-h', '127.0.0.1', '-p', String(this.port), '-U', 'postgres', '-D', join(dir, 'data'), '-R', '-c', 'fast', '--no-sync'];
    await run(join(folder!, 'pg_basebackup'), args, { ...postgresUser(), cwd: dir });
    const server = new PostgresServer(await freePort(), dir, this.#settings);
    await server.begin();
    return server;
  }

  /** @param who Either `user` or `user:password`. */
  url(who = 'postgres', database = 'postgres'): string {
    return `postgres://${who}@127.0.0.1:${this.port}/${database}`;
  }

  /** Starts the server again, with the same port and data. */
  async begin(): Promise<void> {
    const fixed = [`port=${this.port}`, 'listen_addresses=127.0.0.1', `unix_socket_directories=${this.#dir}`, 'max_connections=200'];
    const args = ['-D', join(this.#dir, 'data'), ...[...fixed, ...this.#settings].flatMap((setting) => ['-c', setting])];
    const child = spawn(join(folder!, 'postgres'), args, { ...postgresUser(), cwd: this.#dir, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#process = child;
    let output = '';
    await new Promise<void>((resolve, reject) => {
      child.stderr.on('data', (chunk: Buffer) => {
        output = (output + chunk.toString()).slice(-2000);
        if (READY.test(output)) resolve();
      });
      child.once('exit', (code) => reject(new Error(`postgres exited with ${code}: ${output}`)));
    });
  }

  /** Runs a statement on a new connection and returns its rows. */
  async do(text: string, who?: string, database?: string): Promise<pg.QueryResult['rows']> {
    const client = new pg.Client({ connectionString: this.url(who, database) });
    client.on('error', () => undefined);
    await client.connect();
    try {
      return (await client.query(text)).rows;
    } finally {
      await client.end();
    }
  }

  /** Suspends or resumes all processes of the server. This works only on Linux. */
  freeze(frozen: boolean): void {
    const { pid } = this.#process!;
    const signal = frozen ? 'SIGSTOP' : 'SIGCONT';
    if (frozen) process.kill(pid!, signal);
    for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []) process.kill(Number(child), signal);
    if (!frozen) process.kill(pid!, signal);
  }

  /** Resolves with the output of `pg_dump`. */
  async dump(): Promise<string> {
    return (await run(join(folder!, 'pg_dump'), [this.url()], { maxBuffer: Infinity })).stdout;
  }

  /** Stops the server without a checkpoint, so that the next start recovers from its WAL. */
  async crash(): Promise<void> {
    await this.#end('SIGQUIT');
  }

  async stop(): Promise<void> {
    await this.#end('SIGQUIT');
    await rm(this.#dir, { recursive: true, force: true });
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const child = this.#process;
    this.#process = null;
    if (child?.exitCode !== null || child.signalCode !== null) return;
    child.kill(signal);
    await once(child, 'close');
  }
}

/** Creates a cluster in `dir/data`. Copying one is much cheaper than initdb, so the first one is kept as a template. */
async function initialize(dir: string): Promise<void> {
  const initdb = join(folder!, 'initdb');
  const data = join(dir, 'data');
  const flags = ['-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C', '--no-sync'];
  const recipe = JSON.stringify([initdb, statSync(initdb).mtimeMs, flags, statSync(dir).uid]);
  const template = join(TEMPLATES, createHash('sha256').update(recipe).digest('hex').slice(0, 8));
  // Unlike Node's `cp`, the program keeps the owner.
  const copy = (from: string, to: string): Promise<unknown> => run('cp', ['-Rp', from, to]);
  if (existsSync(template)) {
    await copy(template, data);
    return;
  }
  await run(initdb, ['-D', data, ...flags], { ...postgresUser(), cwd: dir });
  // Test files run in parallel, so none may see a partial copy. The rename fails if another file was faster.
  const draft = join(TEMPLATES, basename(dir));
  await mkdir(TEMPLATES, { recursive: true });
  await copy(data, draft);
  await rename(draft, template).catch(() => rm(draft, { recursive: true }));
}

async function ownFolder(): Promise<string> {
  // Each schema is dozens of files, which are much cheaper to create in memory.
  const dir = await mkdtemp(join(process.env.ORCHD_TEST_MEMORY_DIR ?? tmpdir(), 'orchd-postgres-'));
  const { uid, gid } = postgresUser();
  if (uid !== undefined) chownSync(dir, uid, gid!);
  return dir;
}
