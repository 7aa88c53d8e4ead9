import { jest } from '@jest/globals';
import { describePostgres, PostgresServer } from '../adapters/postgres/postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../adapters/postgres/postgres.adapter.js';
import { add, eventually, FAILED, newJob, take, useRedis } from '../adapters/redis/adapter.fixture.js';
import { describeRedis } from '../adapters/redis/redis-server.fixture.js';
import type { JobRecord, StorageAdapter } from '../contract/index.js';
import { PendingClaims, type PendingClaimsOptions } from './pending-claims.js';

const HOUR_MS = 3_600_000;
const CLAIM = { queue: 'default', limit: 1, owner: 'test', leaseMs: HOUR_MS };

async function running(other: StorageAdapter): Promise<JobRecord> {
  await add(other, { id: 'job' });
  return (await take(other))[0]!;
}

/** Each prepares the queue, and returns the action that makes the job with the id `job` ready. */
const WAYS: Record<string, (other: StorageAdapter) => Promise<() => Promise<unknown>>> = {
  'an enqueue': async (other) => () => add(other, { id: 'job' }),
  'a due time': async (other) => async () => {
    await add(other, { id: 'job', delayMs: 20 });
    await becomesReady(other);
  },
  'an immediate retry': async (other) => {
    const job = await running(other);
    return () => other.nack(job, FAILED, { retryInMs: 0 });
  },
  'a retry after a backoff': async (other) => {
    const job = await running(other);
    return () => other.nack(job, FAILED, { retryInMs: 20 }).then(() => becomesReady(other));
  },
  'a retry of a dead job': async (other) => {
    await other.nack(await running(other), FAILED, { dead: true });
    return () => other.redrive('job');
  },
  'a signal': async (other) => {
    await other.release(await running(other), { forSignal: { name: 'go', seen: 0 } });
    return () => other.signal('job', 'go', '');
  },
  'a last child in another queue': async (other) => {
    await other.enqueue([newJob({ id: 'job', forChildren: true }), newJob({ queue: 'children', parent: 'job' })]);
    const [child] = await other.claim({ ...CLAIM, queue: 'children' });
    return () => other.ack(child!);
  },
  "a group's free slot": async (other) => {
    await other.enqueue(['first', 'job'].map((id) => newJob({ id, group: { key: 'acme', limit: 1 } })));
    const [first] = await take(other);
    return () => other.ack(first!);
  },
  'a resume': async (other) => {
    await other.pause('default');
    await add(other, { id: 'job' });
    return () => other.resume('default');
  },
};

/** A claim of any queue makes due jobs ready. */
function becomesReady(other: StorageAdapter): Promise<void> {
  return eventually(async () => {
    await other.claim({ ...CLAIM, queue: 'unused' });
    expect((await other.counts()).ready).toBe(1);
  });
}

function describeEmptyReplies(open: () => Promise<StorageAdapter>, dropConnections: () => Promise<unknown>): void {
  let other: StorageAdapter;
  let worker: StorageAdapter;
  let claims: PendingClaims;
  let onEmptyReply: (() => Promise<void> | void) | undefined;

  beforeEach(async () => {
    other = await open();
    const opened = jest.spyOn(PendingClaims.prototype, 'open');
    worker = await open();
    claims = opened.mock.contexts.at(-1) as PendingClaims;
    const { options } = claims as unknown as { options: PendingClaimsOptions };
    const { ask } = options;
    // Without a sweep, a lost notification leaves the claim waiting.
    Object.assign(options, {
      sweep: { everyMs: HOUR_MS, run: async () => [] },
      ask: (...args: Parameters<typeof ask>) => ask(...args).then(async (reply) => (reply.jobs.length > 0 ? reply : delay(reply))),
    });
    // The first wait connects the notifier, which wakes all queues.
    const waiting = worker.claim({ ...CLAIM, waitMs: HOUR_MS });
    await new Promise<void>((resolve) => (onEmptyReply = resolve));
    await add(other);
    await worker.ack((await waiting)[0]!);
  });

  afterEach(async () => {
    jest.restoreAllMocks();
    await Promise.all([worker.close(), other.close()]);
  });

  async function delay<T>(reply: T): Promise<T> {
    const action = onEmptyReply;
    onEmptyReply = undefined;
    await action?.();
    return reply;
  }

  async function claimWhile(inFlight: () => Promise<void>): Promise<string[]> {
    onEmptyReply = inFlight;
    return (await worker.claim({ ...CLAIM, waitMs: HOUR_MS })).map(({ id }) => id);
  }

  it.each(Object.keys(WAYS))('delivers a job that becomes ready through %s', async (way) => {
    const makeReady = await WAYS[way]!(other);
    const ids = await claimWhile(async () => {
      const wake = jest.spyOn(claims, 'wake');
      await makeReady();
      await eventually(() => expect(wake).toHaveBeenCalledWith('default'));
    });
    expect(ids).toEqual(['job']);
  });

  it('delivers a job whose notification was lost with the connection', async () => {
    const ids = await claimWhile(async () => {
      jest.spyOn(claims, 'wake').mockImplementation(() => undefined);
      const wakeAll = jest.spyOn(claims, 'wakeAll');
      await add(other, { id: 'job' });
      await dropConnections();
      await eventually(() => expect(wakeAll).toHaveBeenCalled());
    });
    expect(ids).toEqual(['job']);
  });
}

describeRedis('a claim whose empty reply from Redis is in flight', () => {
  const redis = useRedis();
  describeEmptyReplies(
    async () => (await redis.space.opened()).adapter,
    () => redis.server.do('client', 'kill', 'type', 'normal'),
  );
});

describePostgres('a claim whose empty reply from PostgreSQL is in flight', () => {
  let server: PostgresServer;
  let cases = 0;

  beforeAll(async () => (server = await PostgresServer.start('fsync=off')));
  beforeEach(() => {
    cases++;
  });
  afterAll(() => server.stop());

  describeEmptyReplies(
    async () => {
      const adapter = new PostgresStorageAdapter({ url: server.url(), schema: `empty_${cases}` });
      await adapter.open();
      return adapter;
    },
    () =>
      server.do(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'postgres' AND datname = 'postgres' AND pid <> pg_backend_pid()",
      ),
  );
});
