import type { JobRecord, NewJob, StorageAdapter } from '../../contract/index.js';
import type { RedisStorageOptions } from './redis-options.js';
import { RedisStorageAdapter } from './redis.adapter.js';
import { RedisServer } from './redis-server.fixture.js';
import { TcpProxy } from '../../outage/tcp-proxy.fixture.js';

/** The deadline is below Jest's timeout, which would hide the check's error. */
const DEADLINE_MS = process.env.CI === 'true' ? 150_000 : 50_000;
const POLL_MS = 10;

/** Retries a check until it passes. At the deadline, it throws the check's last error. */
export async function eventually<T>(check: () => Promise<T> | T, deadlineMs = DEADLINE_MS): Promise<T> {
  const endMs = performance.now() + deadlineMs;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** Creates adapters that share a namespace, each behind its own proxy. `dispose` closes them all. */
export class Namespace {
  static #number = 0;
  readonly warnings: string[] = [];
  readonly #server: RedisServer;
  readonly #adapters: StorageAdapter[] = [];
  readonly #wires: TcpProxy[] = [];

  /** @param prefix the prefix of an existing namespace. By default, a new namespace is used. */
  constructor(
    server: RedisServer,
    readonly prefix = `faults-${++Namespace.#number}`,
  ) {
    this.#server = server;
  }

  key(name: string): string {
    return `{${this.prefix}}:${name}`;
  }

  /** Returns the sorted keys that match a pattern, without the namespace's prefix. */
  async keys(pattern = '*'): Promise<string[]> {
    const keys = (await this.#server.do('keys', this.key(pattern))) as string[];
    return keys.map((key) => key.slice(this.key('').length)).sort();
  }

  formatVersion(): Promise<unknown> {
    return this.#server.do('hget', this.key('fmt'), 'version');
  }

  /** Requests an index repair in the way that KEYS.md documents, and makes an open adapter notice the request. */
  async requestRepair(): Promise<void> {
    await this.#server.do('hdel', this.key('fmt'), 'audited');
    const adapter = this.#adapters.find((each) => each.health().writable);
    if (adapter === undefined) return;
    await eventually(async () => {
      await adapter.checkHealth();
      if ((await this.#server.do('hexists', this.key('fmt'), 'audited')) === 0) throw new Error('the repair has not started');
    });
  }

  /** Creates an adapter without opening it. */
  async adapter(options: RedisStorageOptions = {}): Promise<{ adapter: RedisStorageAdapter; wire: TcpProxy }> {
    const wire = await TcpProxy.before(this.#server.port);
    const warn = (message: string): void => {
      this.warnings.push(message);
    };
    const adapter = new RedisStorageAdapter({ url: wire.url, prefix: this.prefix, warn, ...options });
    this.#wires.push(wire);
    this.#adapters.push(adapter);
    return { adapter, wire };
  }

  async opened(options: RedisStorageOptions = {}): Promise<{ adapter: RedisStorageAdapter; wire: TcpProxy }> {
    const connected = await this.adapter(options);
    await connected.adapter.open();
    return connected;
  }

  async dispose(): Promise<void> {
    await Promise.all(this.#adapters.map((adapter) => adapter.close()));
    await Promise.all(this.#wires.map((wire) => wire.close()));
  }
}

/** A Redis server, and a separate namespace for each test. */
export interface TestRedis {
  readonly server: RedisServer;
  readonly space: Namespace;
}

/**
 * Call this in the body of `describeRedis`.
 *
 * @param lifetime 'test' starts a new server for each test
 *
 * @param args command-line arguments for the server, such as '--appendonly', 'yes'
 */
export function useRedis(lifetime: 'file' | 'test' = 'file', ...args: string[]): TestRedis {
  const redis = {} as { server: RedisServer; space: Namespace };
  (lifetime === 'file' ? beforeAll : beforeEach)(async () => {
    redis.server = await RedisServer.start(...args);
  });
  beforeEach(() => {
    redis.space = new Namespace(redis.server);
  });
  afterEach(() => redis.space.dispose());
  (lifetime === 'file' ? afterAll : afterEach)(() => redis.server.stop());
  return redis;
}

export const LEASE_MS = 60_000;
export const FAILED = { code: 'failed', message: 'no' } as const;

export function newJob(fields: Partial<NewJob> = {}): NewJob {
  return { queue: 'default', type: 'fault', payload: '{}', ...fields };
}

export async function add(adapter: StorageAdapter, fields: Partial<NewJob> = {}): Promise<string> {
  const [outcome] = await adapter.enqueue([newJob(fields)]);
  return outcome!.id;
}

export function take(adapter: StorageAdapter, limit = 1, leaseMs = LEASE_MS): Promise<JobRecord[]> {
  return adapter.claim({ queue: 'default', limit, owner: 'test', leaseMs });
}

export async function all(adapter: StorageAdapter): Promise<JobRecord[]> {
  const jobs: JobRecord[] = [];
  let cursor: string | null = null;
  do {
    const page = await adapter.list({ limit: 1000, ...(cursor !== null && { cursor }) });
    jobs.push(...page.jobs);
    cursor = page.nextCursor;
  } while (cursor !== null);
  return jobs;
}

/** Claims and acks jobs until none is ready. Resolves with their ids in delivery order. */
export async function drain(adapter: StorageAdapter): Promise<string[]> {
  const done: string[] = [];
  for (let jobs = await take(adapter, 100); jobs.length > 0; jobs = await take(adapter, 100)) {
    await Promise.all(jobs.map((job) => adapter.ack(job)));
    done.push(...jobs.map(({ id }) => id));
  }
  return done;
}
