// These tests run the code and the commands of the pages on shards, so that those pages cannot drift from them.
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { transformSync } from '@swc/core';
import { execFile } from 'node:child_process';
import * as crypto from 'node:crypto';
import { promisify } from 'node:util';
import { compileFunction } from 'node:vm';
import * as orchd from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeRedis, RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { eventually } from '../harness/index.js';

// A Cluster needs several seconds to agree on its nodes.
jest.setTimeout(300_000);

interface Shards {
  forTenant(tenant: string): orchd.Queue;
  close(): Promise<unknown>;
}

interface PageCode {
  readonly openDomains: (redisUrl: string) => Promise<Record<'mail' | 'billing', orchd.Queue>>;
  readonly onRedis: (redisUrl: string) => orchd.StorageSettings[];
  readonly onPostgres: (urls: string[]) => orchd.StorageSettings[];
  readonly openShards: (shards: orchd.StorageSettings[], options?: orchd.CreateQueueOptions) => Promise<Shards>;
}

const PAGES = ['storages/splitting.md', 'internals/cluster-slots.md'].map((name) => new Guide(name).text).join('');
const IMPORTS: Record<string, unknown> = { orchd, 'node:crypto': crypto };
/** A slow machine must not turn a move into an outage, or let a lease expire. */
const PATIENCE_MS = 120_000;

const blocks = (language: string): string[] =>
  Array.from(PAGES.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'gms')), ([, code]) => code!);

function pageCode(): PageCode {
  const exported = {};
  for (const source of blocks('ts')) {
    const { code } = transformSync(source, { jsc: { parser: { syntax: 'typescript' }, target: 'es2022' }, module: { type: 'commonjs' } });
    compileFunction(code, ['exports', 'require']).call(null, exported, (name: string) => IMPORTS[name]);
  }
  return exported as PageCode;
}

const { openDomains, onRedis, onPostgres, openShards } = pageCode();
const ignore = (): void => undefined;
const opened: { close(): Promise<unknown> }[] = [];

afterEach(() => Promise.all(opened.splice(0).map((each) => each.close())));

/** Producers and workers on separate connections, with a ledger of what was acknowledged and what ran. */
class Load {
  /** The ids of the acknowledged jobs that stay stored, by tenant. */
  readonly #stored = new Map<string, string[]>();
  readonly #acknowledged: string[] = [];
  readonly #ran: string[] = [];
  readonly #failures: unknown[] = [];
  readonly #rounds = new Map<string, number>();
  readonly #loops: Promise<unknown>[] = [];
  #producers!: Shards;
  #isStopping = false;
  #finishLongJobs = ignore;

  static async start(shards: orchd.StorageSettings[], tenants: readonly string[]): Promise<Load> {
    const load = new Load();
    const options = { log: { debug: ignore, warn: ignore, error: ignore }, outageWaitMs: PATIENCE_MS };
    const queues = { default: 4, quiet: 1 };
    const workers = await openShards(shards, { ...options, queues, leaseMs: PATIENCE_MS, handlers: load.#handlers() });
    load.#producers = await openShards(shards, options);
    opened.push({ close: () => load.#stop().then(() => Promise.all([workers.close(), load.#producers.close()])) });
    for (const tenant of tenants) load.#produce(tenant);
    await eventually('the long jobs to start', () => tenants.every((tenant) => load.#ran.includes(`${tenant} long`)));
    return load;
  }

  /** How many jobs of the tenant have made the whole way from the producer to a worker and back. */
  rounds(tenant: string): number {
    if (this.#failures.length > 0) throw this.#failures[0];
    return this.#rounds.get(tenant) ?? 0;
  }

  async progress(...tenants: readonly string[]): Promise<void> {
    const before = tenants.map((tenant) => this.rounds(tenant));
    await eventually(`more jobs of ${tenants.join(', ')}`, () => tenants.every((tenant, i) => this.rounds(tenant) >= before[i]! + 20));
  }

  /** Stops the load, and checks that no call failed, and that every acknowledged job ran once and is done. */
  async verify(): Promise<void> {
    // The workers of this queue have been waiting since before the move.
    for (const tenant of this.#stored.keys()) await this.#enqueue(tenant, `${tenant} late`, { type: 'plain', queue: 'quiet' });
    await this.#stop();
    expect(this.#failures).toEqual([]);
    for (const [tenant, ids] of this.#stored) {
      const queue = this.#producers.forTenant(tenant);
      const jobs = await Promise.all(ids.map((id) => queue.waitFor(id, { timeoutMs: PATIENCE_MS })));
      expect(jobs.map((job) => job?.state)).toEqual(ids.map(() => 'done'));
    }
    expect(this.#ran.toSorted()).toEqual(this.#acknowledged.toSorted());
  }

  async #stop(): Promise<void> {
    this.#isStopping = true;
    this.#finishLongJobs();
    await Promise.all(this.#loops);
  }

  #handlers(): orchd.HandlerDefinitions<orchd.WorkflowContext> {
    const finished = new Promise<void>((resolve) => (this.#finishLongJobs = resolve));
    const run = (name: string): string => {
      this.#ran.push(name);
      return name;
    };
    return {
      plain: ({ payload }: orchd.Job<{ name: string }>) => run(payload.name),
      long: async ({ payload }: orchd.Job<{ name: string }>) => {
        run(payload.name);
        await finished;
        return payload.name;
      },
      workflow: async ({ payload: { name } }: orchd.Job<{ name: string }>, ctx: orchd.WorkflowContext) => {
        await ctx.step('first', () => run(name));
        const children = await ctx.children('child', [{ type: 'plain', payload: { name: `${name} child` } }]);
        await ctx.waitForSignal('approval');
        return (await children.results())[0];
      },
    };
  }

  async #enqueue(tenant: string, name: string, request: Omit<orchd.JobRequest, 'payload'>): Promise<string> {
    // A payload of this size has a key of its own.
    const { id } = await this.#producers.forTenant(tenant).enqueue({ ...request, payload: { name, padding: 'x'.repeat(300) } });
    this.#acknowledged.push(name);
    this.#stored.get(tenant)!.push(id);
    return id;
  }

  /** Each loop always has a call in flight. Together they use most kinds of keys that the scripts do not declare. */
  #produce(tenant: string): void {
    const queue = this.#producers.forTenant(tenant);
    const waiting = { timeoutMs: PATIENCE_MS };
    const repeat = async (kind: string, round: (name: string) => Promise<void>): Promise<void> => {
      for (let i = 0; !this.#isStopping; i++) {
        await round(`${tenant} ${kind}${kind === 'long' ? '' : ` ${i}`}`);
        this.#rounds.set(tenant, (this.#rounds.get(tenant) ?? 0) + 1);
      }
    };
    this.#stored.set(tenant, []);
    const loops = [
      repeat('long', async (name) => {
        expect(await queue.result(await this.#enqueue(tenant, name, { type: 'long' }), waiting)).toBe(name);
      }),
      repeat('delayed', async (name) => {
        const id = await this.#enqueue(tenant, name, { type: 'plain', delayMs: 1, dedupeKey: name });
        expect(await queue.result(id, waiting)).toBe(name);
      }),
      repeat('removed', async (name) => {
        expect(await queue.enqueueAndWait({ type: 'plain', payload: { name }, removeOnDone: true }, waiting)).toBe(name);
        this.#acknowledged.push(name);
      }),
      repeat('workflow', async (name) => {
        const id = await this.#enqueue(tenant, name, { type: 'workflow', group: { key: tenant, limit: 1 } });
        this.#acknowledged.push(`${name} child`);
        await queue.signal(id, 'approval', true);
        expect(await queue.result(id, waiting)).toBe(`${name} child`);
      }),
    ];
    this.#loops.push(...loops.map((loop) => loop.catch((error: unknown) => this.#failures.push(error))));
  }
}

describeRedis('docs/storages/splitting.md on a Redis Cluster', () => {
  /** A tenant of each of these prefixes. The tests find their keys, so a wrong entry fails. */
  const TENANT_OF = { 'tenants-2': 'gringotts', 'tenants-3': 'vandelay', 'tenants-7': 'soylent' };
  const PERSISTENT = ['--appendonly', 'yes', '--appendfsync', 'no'];
  let servers: RedisServer[];
  let url: string;

  const address = ({ port }: RedisServer): string => `127.0.0.1:${port}`;
  const idOf = async (server: RedisServer): Promise<string> => String(await server.do('cluster', 'myid'));
  const slotOf = async (prefix: string): Promise<number> => Number(await servers[0]!.do('cluster', 'keyslot', `{${prefix}}`));
  const keysOf = async (server: RedisServer, prefix: string) => (await server.do('keys', `{${prefix}}:*`)) as string[];

  /** Runs the page's shell block that contains `word`. */
  async function runCommand(word: string, variables: Record<string, string> = {}): Promise<string> {
    const block = blocks('sh').find((each) => each.includes(word))!;
    const env = { PATH: process.env.PATH, NODE: address(servers[1]!), ...variables };
    // redis-cli prints its errors to stdout, which the message of a failed command omits.
    const { stdout } = await promisify(execFile)('sh', ['-ec', block], { env }).catch((error: Error & { stdout: string }) => {
      throw new Error(error.message + error.stdout);
    });
    return stdout;
  }

  /** How often the server has replied with this error. */
  async function errors(server: RedisServer, code: string): Promise<number> {
    return Number(new RegExp(`errorstat_${code}:count=(\\d+)`).exec(String(await server.do('info', 'errorstats')))?.[1] ?? 0);
  }

  async function untilNodesAgree(): Promise<void> {
    await eventually('the nodes to agree', async () => {
      const infos = await Promise.all(servers.map((server) => server.do('cluster', 'info')));
      const nodes = await Promise.all(servers.map((server) => server.do('cluster', 'nodes')));
      const slots = await Promise.all(servers.map(async (server) => JSON.stringify(await server.do('cluster', 'slots'))));
      const ids = await Promise.all(servers.map(idOf));
      const allKnown = nodes.every((text) => ids.every((id) => String(text).includes(id)));
      return allKnown && new Set(slots).size === 1 && infos.every((text) => String(text).includes('cluster_state:ok'));
    });
  }

  /** A new node has none of orchd's scripts. */
  async function addNode(): Promise<RedisServer> {
    await untilNodesAgree();
    const server = await RedisServer.start('--cluster-enabled', 'yes', ...PERSISTENT);
    servers.push(server);
    await runCommand('add-node', { NEW_NODE: address(server) });
    await untilNodesAgree();
    return server;
  }

  const migrate = (from: RedisServer, to: RedisServer, keys: string[]) =>
    from.do('migrate', '127.0.0.1', to.port, '', 0, PATIENCE_MS, 'KEYS', ...keys);

  /** Starts to move the prefix's slot, and returns all of its keys. */
  async function moveHalf(prefix: string, from: RedisServer, to: RedisServer): Promise<string[]> {
    await to.do('cluster', 'setslot', await slotOf(prefix), 'importing', await idOf(from));
    await from.do('cluster', 'setslot', await slotOf(prefix), 'migrating', await idOf(to));
    const keys = (await keysOf(from, prefix)).toSorted();
    // The declared key stays for now, so only the guard in `Connection` stops scripts from running on half of the data.
    const half = keys.filter((key, i) => i % 2 === 0 && !key.endsWith(':fmt'));
    await migrate(from, to, half);
    return keys;
  }

  async function finishMove(prefix: string, from: RedisServer, to: RedisServer): Promise<void> {
    await runCommand('MIGRATE', { SLOT: String(await slotOf(prefix)), SOURCE: address(from), TARGET: address(to) });
  }

  async function expectMoved(prefix: string, from: RedisServer, to: RedisServer): Promise<void> {
    expect(await keysOf(from, prefix)).toEqual([]);
    expect((await keysOf(to, prefix)).filter((key) => key.includes(':j:')).length).toBeGreaterThan(10);
    expect(await errors(to, 'NOSCRIPT')).toBeGreaterThan(0);
    // Polling would hide it if the workers or the waits had not followed the slot.
    await eventually('a blocking claim on the new node', async () => /:blocking .*flags=b /.test(String(await to.do('client', 'list'))));
    await eventually('a subscriber on the new node', async () => ((await to.do('pubsub', 'channels', `{${prefix}}:*`)) as string[]).length);
  }

  beforeAll(async () => {
    servers = await RedisServer.startCluster(3, ...PERSISTENT);
    url = `redis://${servers.map(address).join(',')}`;
    await untilNodesAgree();
  });

  beforeEach(() => Promise.all(servers.map((server) => server.do('flushall'))));

  afterAll(() => Promise.all(servers.map((server) => server.stop())));

  it('spreads the domains and the shards over the nodes', async () => {
    const { mail, billing } = await openDomains(url);
    opened.push(mail, billing, await openShards(onRedis(url)));
    const { id } = await mail.enqueue({ type: 'send' });
    expect(await billing.get(id)).toBeNull();
    const prefixes = await Promise.all(servers.map(async (server) => ((await server.do('keys', '*:fmt')) as string[]).join(' ')));
    expect(prefixes.map((keys) => keys.match(/tenants-/g)?.length)).toEqual([4, 4, 4]);
    expect(prefixes.map((keys) => /mail|billing/.exec(keys)?.[0])).toEqual(['mail', undefined, 'billing']);
    expect(await runCommand('KEYSLOT')).toMatch(new RegExp(`^58\n.*${await idOf(servers[0]!)} [^\n]* 0-5460\n`, 's'));
  });

  it('loses no job and rejects no call while slots move to a new node', async () => {
    const [from, to] = [servers[0]!, await addNode()];
    const tenants = Object.values(TENANT_OF);
    const load = await Load.start(onRedis(url), tenants);
    await load.progress(...tenants);
    await from.do('config', 'resetstat');
    await runCommand('reshard', { FROM: await idOf(from), TO: await idOf(to) });
    await load.progress(...tenants);
    expect(await errors(from, 'MOVED')).toBeGreaterThan(0);
    for (const prefix of ['tenants-3', 'tenants-7']) await expectMoved(prefix, from, to);
    expect(await keysOf(to, 'tenants-2')).toEqual([]);
    await load.verify();
  });

  it('holds the calls of a half-moved prefix, serves the others, and loses nothing once the move is finished', async () => {
    const [from, to] = [servers[0]!, await addNode()];
    const { 'tenants-2': moving, 'tenants-3': staying } = TENANT_OF;
    const load = await Load.start(onRedis(url), [moving, staying]);
    await load.progress(moving, staying);

    const untilRejected = async (code: string): Promise<void> => {
      const before = await errors(from, code);
      await eventually(`replies with ${code}`, async () => (await errors(from, code)) >= before + 10);
    };
    const keys = await moveHalf('tenants-2', from, to);
    await untilRejected('TRYAGAIN');
    const rounds = load.rounds(moving);
    await migrate(from, to, ['{tenants-2}:fmt']);
    await untilRejected('ASK');
    await load.progress(staying);
    expect(load.rounds(moving)).toBe(rounds);
    const halves = await Promise.all([from, to].map((server) => keysOf(server, 'tenants-2')));
    expect(halves.map(({ length }) => length > 10)).toEqual([true, true]);
    expect(halves.flat().toSorted()).toEqual(keys);

    await finishMove('tenants-2', from, to);
    await load.progress(moving, staying);
    await expectMoved('tenants-2', from, to);
    await load.verify();
  });

  it('runs every job after an interrupted move was finished while no process used the prefix', async () => {
    await untilNodesAgree();
    const { mail, billing } = await openDomains(url);
    const payloads = Array.from({ length: 200 }, (_, i) => i);
    await billing.enqueueMany(payloads.map((payload) => ({ type: 'invoice', payload })));
    await Promise.all([mail.close(), billing.close()]);
    await moveHalf('billing', servers[2]!, servers[1]!);
    await finishMove('billing', servers[2]!, servers[1]!);
    await untilNodesAgree();

    const ran: number[] = [];
    const handlers = { invoice: ({ payload }: orchd.Job<number>) => ran.push(payload) };
    const queue = await orchd.createQueue({ storage: 'redis', redisUrl: url, redisPrefix: 'billing', handlers });
    opened.push(queue);
    await queue.untilEmpty();
    expect(ran.toSorted((a, b) => a - b)).toEqual(payloads);
  });
});

describePostgres('docs/storages/splitting.md on PostgreSQL', () => {
  const databases = ['first', 'second'];
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    for (const name of databases) await server.do(`CREATE DATABASE ${name}`);
  });

  afterAll(() => server.stop());

  it('runs the jobs of each tenant in one database', async () => {
    const tenants = ['gringotts', 'vandelay'];
    const load = await Load.start(onPostgres(databases.map((name) => server.url('postgres', name))), tenants);
    await load.progress(...tenants);
    await load.verify();
    const stored = databases.map((name) =>
      server.do(`SELECT DISTINCT split_part(payload::json->>'name', ' ', 1) AS tenant FROM orchd.job`, 'postgres', name),
    );
    expect(await Promise.all(stored)).toEqual(tenants.map((tenant) => [{ tenant }]));
  });
});
