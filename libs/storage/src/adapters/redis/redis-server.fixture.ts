import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Redis } from 'ioredis';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '../../free-port.fixture.js';

/** The variable selects another compatible server, such as a newer Redis or Valkey. */
const BINARY = process.env.ORCHD_TEST_REDIS_SERVER ?? 'redis-server';
const READY = /Ready to accept connections|Sentinel ID is/;
/** A free port can be taken in the meantime, or be too high for a Cluster, whose bus uses the port plus 10,000. */
const TRIES = 10;

/** Without a Redis binary, the suites are skipped on a developer's machine and fail in CI. */
const missing = spawnSync(BINARY, ['--version']).error !== undefined;

export function describeRedis(title: string, body: () => void): void {
  if (!missing) return describe(title, body);
  if (process.env.CI !== 'true') return describe.skip(`${title} (needs ${BINARY})`, body); // Only CI requires a server.
  describe(title, () => {
    it(`finds ${BINARY}, which CI must have`, () => {
      throw new Error(`there is no ${BINARY}; apt-get install redis-server`);
    });
  });
}

/** A private Redis server on a free loopback port, with a temporary directory and no configuration file. */
export class RedisServer {
  readonly #dir: string;
  readonly #args: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  #process: ChildProcess | null = null;

  private constructor(
    readonly port: number,
    dir: string,
    args: readonly string[],
    env: NodeJS.ProcessEnv,
  ) {
    this.#dir = dir;
    this.#args = args;
    this.#env = env;
  }

  /** @param args command-line arguments, such as '--appendonly', 'yes' */
  static start(...args: string[]): Promise<RedisServer> {
    return RedisServer.startWith({}, ...args);
  }

  /** @param env variables to add to this process's environment */
  static async startWith(env: NodeJS.ProcessEnv, ...args: string[]): Promise<RedisServer> {
    for (let i = 1; ; i++) {
      const server = new RedisServer(await freePort(), await mkdtemp(join(tmpdir(), 'orchd-redis-')), args, env);
      try {
        await server.begin();
        return server;
      } catch (error) {
        await server.stop();
        if (i === TRIES) throw error;
      }
    }
  }

  /** Starts masters that share the slots evenly, in the order of the result. They report `cluster_state:ok` a moment later. */
  static async startCluster(masters: number, ...args: string[]): Promise<RedisServer[]> {
    const servers = await Promise.all(Array.from({ length: masters }, () => RedisServer.start('--cluster-enabled', 'yes', ...args)));
    try {
      await promisify(execFile)('redis-cli', ['--cluster', 'create', ...servers.map(({ port }) => `127.0.0.1:${port}`), '--cluster-yes']);
      return servers;
    } catch (error) {
      await Promise.all(servers.map((server) => server.stop()));
      throw error;
    }
  }

  /** Starts a Sentinel with these configuration lines, such as 'sentinel monitor jobs 127.0.0.1 6379 1'. */
  static async startSentinel(...config: string[]): Promise<RedisServer> {
    const dir = await mkdtemp(join(tmpdir(), 'orchd-sentinel-'));
    const file = join(dir, 'sentinel.conf');
    for (let tries = 1; ; tries++) {
      const server = new RedisServer(await freePort(), dir, [file, '--sentinel'], {});
      await writeFile(file, [`port ${server.port}`, 'bind 127.0.0.1', `dir ${dir}`, ...config, ''].join('\n'));
      try {
        await server.begin();
        return server;
      } catch (error) {
        if (tries === TRIES) throw error;
      }
    }
  }

  get url(): string {
    return `redis://127.0.0.1:${this.port}`;
  }

  /** The directory that contains the append-only file. */
  get dir(): string {
    return this.#dir;
  }

  /** Starts or restarts the server, with the same port and data. */
  async begin(): Promise<void> {
    const fixed = ['--port', String(this.port), '--bind', '127.0.0.1', '--dir', this.#dir, '--save', '', '--daemonize', 'no'];
    const args = this.#args.includes('--sentinel') ? this.#args : [...fixed, ...this.#args];
    const child = spawn(BINARY, args, { stdio: ['ignore', 'pipe', 'pipe'], env: { ...process.env, ...this.#env } });
    this.#process = child;
    let output = '';
    await new Promise<void>((resolve, reject) => {
      child.stdout.on('data', (chunk: Buffer) => {
        output += chunk.toString();
        if (READY.test(output)) resolve();
      });
      child.once('exit', (code) => reject(new Error(`redis-server ended with ${code}: ${output.slice(-500)}`)));
    });
  }

  /** Runs one command on a new connection. */
  async do(...command: readonly (string | number)[]): Promise<unknown> {
    const redis = new Redis(this.port, '127.0.0.1', { lazyConnect: true, retryStrategy: null, protocol: 2, enableReadyCheck: false });
    redis.on('error', () => undefined);
    // Listen from the start, because a replica that is promoted disconnects its clients.
    const ended = new Promise<void>((resolve) => redis.once('end', resolve));
    await redis.connect();
    try {
      return await redis.call(String(command[0]), command.slice(1).map(String));
    } finally {
      redis.disconnect();
      await ended;
    }
  }

  /** Kills the server with SIGKILL, so it loses whatever it has not written. */
  async kill(): Promise<void> {
    await this.#end('SIGKILL');
  }

  /** Suspends or resumes the server. A suspended server accepts connections but does not reply. */
  freeze(frozen: boolean): void {
    this.#process?.kill(frozen ? 'SIGSTOP' : 'SIGCONT');
  }

  async stop(): Promise<void> {
    await this.#end('SIGKILL');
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
