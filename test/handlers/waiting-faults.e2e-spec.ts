// The manual's promises about waiting that need real servers: restarts, takeovers, tokens, poolers and transactions.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { createQueue, type CreateQueueOptions, type WorkflowContext, type Job, type Queue, type StorageSettings } from 'orchd';
import { migrate } from 'orchd/storage/migration';
import pg from 'pg';
import { PgBouncer } from '../../libs/storage/src/adapters/postgres/connection/pgbouncer.fixture.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { command, describeWith, eventually, freePort, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const WEEK = 604_800_000;
const LONG = { timeoutMs: 600_000 };
/** A job with a negative size dies. The larger result takes several records. */
const SIZES = [2, 400_000, -1];
const OUTCOMES = [2, 400_000, 'rejected'];

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const opened: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const resource of opened.splice(0).reverse()) await resource.close();
});
const orchd = new ServiceFixture();

async function open(options: CreateQueueOptions): Promise<Queue> {
  const queue = await createQueue({ log, ...options });
  opened.push(queue);
  return queue;
}

function textOf({ payload: size }: Job<number>): string {
  if (size < 0) throw new Error('rejected');
  return 'x'.repeat(size);
}

const removed = { handle: textOf, removeOnDone: true, removeOnDead: true };
const nap = (_: Job, ctx: WorkflowContext): Promise<void> => ctx.sleep('nap', WEEK);
const requests = SIZES.map((payload) => ({ type: 'removed', payload, maxAttempts: 1 }));

/** Resolves with the length of each result, or with the error of its job. */
function outcomesOf(waits: Promise<unknown>[]): Promise<unknown[]> {
  const failure = ({ job, code }: { job?: Job; code: string }): string => job?.error?.message ?? code;
  return Promise.all(waits.map((wait) => wait.then((text) => (text as string).length, failure)));
}

/** Starts waits, and resolves when their announcements have reached `listener`. */
async function announced<T>(listener: Queue, ids: string[], startWaits: () => T): Promise<{ waits: T }> {
  let words = '';
  await listener.internals.storage.onBroadcast('job-waits', (text) => (words += text));
  const waits = startWaits();
  await eventually('the announcements', () => ids.every((id) => words.includes(id)));
  return { waits };
}

async function sleepingJob(queue: Queue): Promise<string> {
  const { id } = await queue.enqueue({ type: 'nap' });
  await eventually('the sleep', async () => (await queue.get(id))!.state === 'delayed');
  return id;
}

interface Server {
  readonly port: number;
  place(port: number, scopes: string): StorageSettings;
  crashAndRestart(): Promise<void>;
}

function itKeepsOutcomes(start: () => Server | Promise<Server>): void {
  it('gives waits their outcomes although the worker has exited and the server has crashed while they were cut off', async () => {
    const server = await start();
    const proxy = await TcpProxy.before(server.port);
    opened.push(proxy);
    let [running, finished, isCut] = [0, 0, false];
    async function handle(job: Job<number>): Promise<string> {
      running++;
      await eventually('the outage', () => isCut);
      return textOf(job);
    }
    const caller = await open(server.place(proxy.port, 'enqueue+read'));
    const worker = await open({ ...server.place(server.port, 'work'), workers: 6, handlers: { removed: { ...removed, handle } } });
    for (const event of ['done', 'dead'] as const) worker.on(event, () => finished++);
    const calls = outcomesOf(requests.map((request) => caller.enqueueAndWait(request, LONG)));
    const ids = (await caller.enqueueMany(requests)).map(({ id }) => id);
    const { waits } = await announced(worker, ids, () => outcomesOf(ids.map((id) => caller.result(id, LONG))));
    await eventually('the starts', () => running === 6);

    proxy.cut();
    isCut = true;
    await eventually('the outcomes', () => finished === 6);
    await worker.close();
    await server.crashAndRestart();
    proxy.heal();
    expect([await calls, await waits, (await caller.list()).jobs]).toEqual([OUTCOMES, OUTCOMES, []]);
  });
}

describe('a remote storage', () => {
  const SCOPES = ['enqueue+read', 'enqueue+work', 'work', 'operate'];
  const tokenOf = (scopes: string): string => `the-secret-for-${scopes}`;
  const flags = ['--role', 'api', '--api-token', SCOPES.map((scopes, i) => `client-${i}:${scopes}:${tokenOf(scopes)}`).join()];
  const place = (port: number, scopes: string): StorageSettings => ({
    storage: 'remote',
    remoteUrl: `http://127.0.0.1:${port}`,
    remoteToken: tokenOf(scopes),
  });

  itKeepsOutcomes(async () => {
    const options = { storage: 'wal', dataDir: orchd.folder(), port: await freePort(), flags };
    const service = await orchd.start(options);
    return { port: options.port, place, crashAndRestart: () => service.kill().then(() => orchd.start(options).then(ignore)) };
  });

  it('gives outcomes to a token with work instead of read, and lets a token with only operate stop a sleep', async () => {
    const { port } = await orchd.start({ flags });
    const [caller, operator] = [await open(place(port, 'enqueue+work')), await open(place(port, 'operate'))];
    await open({ ...place(port, 'work'), handlers: { removed, nap } });
    expect(await outcomesOf(requests.map((request) => caller.enqueueAndWait(request)))).toEqual(OUTCOMES);

    const ids = [await sleepingJob(caller), await sleepingJob(caller)] as const;
    await operator.runNow(ids[0]);
    await operator.update(ids[1], { runAt: Date.now() });
    for (const id of ids) expect(await caller.waitFor(id)).toMatchObject({ state: 'done' });
  });
});

describe('a shared directory', () => {
  it.each(['stop', 'kill'] as const)("gives an HTTP wait the result of the owner's HTTP worker after a takeover (%s)", async (how) => {
    const dataDir = orchd.folder();
    const options = { storage: 'wal', dataDir, flags: ['--role', 'api', '--share-data-dir', '--remote-types', 'resize'] };
    const [owner, successor] = [await orchd.start(options), await orchd.start(options)];
    const producer = await open({ dataDir, shareDataDir: true });
    const { id } = await producer.enqueue({ type: 'resize', removeOnDone: true });
    const { epoch } = (await owner.post<{ jobs: Job[] }>('/work/claim', {})).body.jobs[0]!;
    const { waits } = await announced(producer, [id], () => successor.call('GET', `/jobs/${id}/result?wait_ms=60000`));
    await producer.close();

    await successor.freeze();
    const result = 'x'.repeat(100_000);
    await owner.post('/work/ack', { id, epoch, result });
    await owner[how]();
    successor.signal('SIGCONT');
    expect((await waits).body).toEqual({ result });
    expect((await successor.call('GET', `/jobs/${id}`)).status).toBe(404);
  });
});

describeWith([REDIS], 'Redis', () => {
  const redis = new RedisFixture('--appendonly', 'yes', '--appendfsync', 'always');
  itKeepsOutcomes(() => ({
    port: redis.server.port,
    place: (port) => ({ storage: 'redis', redisUrl: `redis://127.0.0.1:${port}` }),
    crashAndRestart: () => redis.server.kill().then(() => redis.server.begin()),
  }));
});

describePostgres('PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  const at = (postgresUrl: string) => ({ storage: 'postgres', postgresUrl }) as const;

  itKeepsOutcomes(() => ({
    port: server.port,
    place: (port) => at(`postgres://postgres@127.0.0.1:${port}/postgres`),
    crashAndRestart: () => server.crash().then(() => server.begin()),
  }));

  it('gives a wait the result that ctx.complete has committed, and not the one that was rolled back', async () => {
    const client = new pg.Client(server.url());
    await client.connect();
    opened.push({ close: () => client.end() });
    async function handle({ attempts }: Job, ctx: WorkflowContext): Promise<void> {
      await client.query('BEGIN');
      await ctx.complete({ transaction: client, result: attempts });
      await client.query(attempts === 0 ? 'ROLLBACK' : 'COMMIT');
      if (attempts === 0) throw new Error('rolled back');
    }
    const caller = await open(at(server.url()));
    await open({ ...at(server.url()), handlers: { book: { handle, removeOnDone: true } } });
    const request = { type: 'book', id: 'reused', backoff: { baseMs: 100, capMs: 100 } };
    expect(await caller.enqueueAndWait(request)).toBe(1);
    expect(await caller.result((await caller.enqueue(request)).id)).toBe(1);
    expect(await caller.get('reused')).toBeNull();
  });

  it('continues a job that was run now before it was migrated', async () => {
    const dataDir = orchd.folder();
    const source = await open({ dataDir, handlers: { nap } });
    const id = await sleepingJob(source);
    await source.pause('default');
    await source.runNow(id);
    await source.close();
    const to = { ...at(server.url()), postgresSchema: 'migrated' };
    await migrate({ from: dataDir, to });
    const target = await open({ ...to, handlers: { nap } });
    await target.resume('default');
    expect(await target.waitFor(id)).toMatchObject({ state: 'done' });
  });

  describeWith([command('pgbouncer')], 'behind a pooler in transaction mode', () => {
    it('gives enqueueAndWait the outcomes of removed jobs', async () => {
      const pooler = await PgBouncer.start(server, 'transaction');
      opened.push({ close: () => pooler.stop() });
      const caller = await open(at(pooler.url));
      await open({ ...at(pooler.url), handlers: { removed } });
      expect(await outcomesOf(requests.map((request) => caller.enqueueAndWait(request)))).toEqual(OUTCOMES);
      expect((await caller.list()).jobs).toEqual([]);
    });
  });
});
