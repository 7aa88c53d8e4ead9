import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import * as current from 'orchd';
import type { WorkflowContext, Job, JobRequest, Queue, StorageSettings } from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const WEEK = 604_800_000;
/** A job with a negative size dies. The larger result takes several records. */
const SIZES = [2, 100_000, -1];

type Version = 'old' | 'new';

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();
const versions = { old: current, new: current };

function handle({ payload: size }: Job<number>, ctx: WorkflowContext): string {
  if (size < 0) throw new Error('rejected');
  ctx.send(size);
  return 'x'.repeat(size);
}

const handlers = {
  kept: handle,
  removed: { handle, removeOnDone: true, removeOnDead: true },
  nap: (_: Job, ctx: WorkflowContext) => ctx.sleep('nap', WEEK),
};

/** @param newPlace returns the settings of an empty storage */
function itWorksInBothDirections(newPlace: () => StorageSettings): void {
  describe.each<[Version, Version]>([
    ['old', 'new'],
    ['new', 'old'],
  ])('if the caller is %s and the worker is %s', (callerVersion, workerVersion) => {
    const queues: Queue[] = [];
    afterEach(async () => {
      for (const queue of queues.splice(0).reverse()) await queue.close();
    });

    async function start() {
      const place = newPlace();
      const open = async (version: Version, more = {}): Promise<Queue> => {
        queues.push(await versions[version].createQueue({ ...place, log, ...more }));
        return queues.at(-1)!;
      };
      return { open, caller: await open(callerVersion), worker: await open(workerVersion, { handlers }) };
    }

    it('gives every wait its outcome, and removes the job if the request or the handler asks for that', async () => {
      const { caller } = await start();
      async function enqueueThenWait(request: JobRequest): Promise<unknown> {
        const { id } = await caller.enqueue({ ...request, delayMs: WEEK });
        const [result] = await Promise.all([caller.result(id), caller.get(id).then(() => caller.runNow(id))]);
        return result;
      }
      const kinds = [{ type: 'kept' }, { type: 'kept', removeOnDone: true, removeOnDead: true }, { type: 'removed' }];
      let serial = 0;
      for (const wait of [enqueueThenWait, (request: JobRequest) => caller.enqueueAndWait(request)]) {
        for (const kind of kinds) {
          const requests = SIZES.flatMap((payload) => [{ payload }, { payload, id: `job-${++serial}` }]);
          const waits = requests.map((request) => wait({ ...kind, ...request, maxAttempts: 1 }));
          const outcomes = waits.map((result) =>
            result.then(
              (text) => (text as string).length,
              ({ job }: { job?: Job }) => job?.error?.message,
            ),
          );
          expect(await Promise.all(outcomes)).toEqual(requests.map(({ payload }) => (payload < 0 ? 'rejected' : payload)));
        }
      }
      const { jobs } = await caller.list({ limit: 100 });
      expect(jobs.map(({ type }) => type)).toEqual(Array(4 * SIZES.length).fill('kept'));
    });

    it.each(['job', 'queue'])('reports the events of a watched %s', async (target) => {
      const { caller, worker } = await start();
      const { id } = await caller.enqueue({ type: 'removed', payload: 3, delayMs: WEEK });
      let isAnnounced = false;
      await worker.internals.storage.onBroadcast('job-waits', (text) => (isAnnounced ||= / [@#]/.test(text)));
      const events: unknown[] = [];
      await caller.watch(target === 'job' ? { id } : { queue: 'default' }, (event) => {
        events.push(event.kind === 'state' ? event.state : event.kind);
      });
      await eventually('the announcement', () => isAnnounced);
      await caller.runNow(id);
      await eventually('the last event', () => events.includes('done'));
      expect(events.slice(-3)).toEqual(['active', 'message', 'done']);
    });

    it("stops a sleep that the worker has saved, in a worker of the caller's version and in an old one", async () => {
      const { open, caller, worker } = await start();
      const jobs = await caller.enqueueMany([{ type: 'nap' }, { type: 'nap' }]);
      await eventually('the sleeps', async () => (await caller.list()).jobs.every(({ state }) => state === 'delayed'));
      await worker.close();
      for (const [i, version] of [callerVersion, 'old' as const].entries()) {
        const next = await open(version, { handlers });
        await caller.runNow(jobs[i]!.id);
        expect(await caller.waitFor(jobs[i]!.id)).toMatchObject({ state: 'done' });
        await next.close();
      }
    });
  });
}

describeWith([HISTORY], `version ${LAST_RELEASE} and this version`, () => {
  let places = 0;
  beforeAll(async () => {
    versions.old = await importRelease();
  });

  describe('on a shared directory', () => itWorksInBothDirections(() => ({ dataDir: orchd.folder(), shareDataDir: true })));

  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    itWorksInBothDirections(() => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `place-${++places}` }));
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itWorksInBothDirections(() => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `place_${++places}` }));
  });
});
