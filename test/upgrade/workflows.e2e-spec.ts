import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as current from 'orchd';
import type { CreateQueueOptions, HandlerOptions, Job, Queue, StorageSettings, WorkflowContext } from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { HISTORY, importRelease } from '../harness/version-0.4.js';

const WEEK = 604_800_000;
/** A signal of this size is not copied into the saved wait. */
const LONG_NOTE = 'x'.repeat(2000);

type Version = 'old' | 'new';

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();
const versions = { old: current, new: current };

/** @param newPlace returns the settings of an empty storage */
function itContinuesWorkflows(newPlace: () => StorageSettings): void {
  let queue: Queue | undefined;
  let ran: string[];
  afterEach(() => queue?.close());

  /** Returns a function that replaces the only process with one of the given version. */
  function deploys(): (version: Version, handlers: CreateQueueOptions['handlers']) => Promise<Queue> {
    const place = newPlace();
    ran = [];
    return async (version, handlers) => {
      await queue?.close();
      return (queue = await versions[version].createQueue({ ...place, log, handlers }));
    };
  }

  /** Returns a step's function that fails in its first `failures` runs. */
  const work =
    (name: string, failures = 0) =>
    (): string => {
      ran.push(name);
      if (ran.filter((each) => each === name).length <= failures) throw Object.assign(new Error(`${name} failed`), { code: 'E_DOWN' });
      return name;
    };

  const reached = (id: string, isThere: (job: Job) => boolean) =>
    eventually('the wait', async () => {
      const job = (await queue!.get(id))!;
      return job.state === 'delayed' && isThere(job);
    });
  const isAsleep = ({ waitsFor, runAt }: Job): boolean => waitsFor !== 'signal' && waitsFor !== 'children' && runAt > Date.now() + WEEK / 2;

  /** Saves every kind of value that version 0.4.0 knows, and has three waits. */
  async function order(_: Job, ctx: WorkflowContext): Promise<unknown> {
    const stock = await Promise.all(['north', 'south'].map((name) => ctx.step(name, work(name))));
    const label = await ctx.step('label', () => ctx.step('address', work('address')));
    const payment = await ctx
      .step('card', work('card', 1))
      .catch(({ code }: { code: string }) => ctx.step('invoice', () => `${work('invoice')()} after ${code}`));
    if ((await ctx.cursor()) === undefined) await ctx.save(work('cursor')());
    const note = await ctx.waitForSignal('note');
    const parcels = await ctx.children('pack', [{ type: 'pack', delayMs: WEEK }]).results();
    const approval = await ctx.waitForSignal('approval', { timeoutMs: WEEK });
    await ctx.sleep('cool-off', WEEK);
    return { stock, label, payment, note, parcels, approval, shipped: await ctx.step('ship', work('ship')) };
  }

  // With these two orders, each version continues every kind of wait that the other one has started.
  it.each<[Version, Version]>([
    ['old', 'new'],
    ['new', 'old'],
  ])('finishes a workflow that the %s version has started, with a change of version at every wait', async (first, second) => {
    const deploy = deploys();
    const handlers = { order, pack: work('pack') };
    const { id } = await (await deploy(first, handlers)).enqueue({ type: 'order', maxAttempts: 1 });
    await queue!.signal(id, 'note', LONG_NOTE);
    await reached(id, ({ waitsFor }) => waitsFor === 'children');

    const { jobs } = await (await deploy(second, handlers)).list();
    await queue!.runNow(jobs.find(({ type }) => type === 'pack')!.id);
    await reached(id, ({ awaitedSignal }) => awaitedSignal === 'approval');

    await (await deploy(first, handlers)).signal(id, 'approval', { by: 'ada' });
    await reached(id, isAsleep);

    await (await deploy(second, handlers)).runNow(id);
    expect(await queue!.result(id)).toEqual({
      stock: ['north', 'south'],
      label: 'address',
      payment: 'invoice after E_DOWN',
      note: { timedOut: false, value: LONG_NOTE },
      parcels: ['pack'],
      approval: { timedOut: false, value: { by: 'ada' } },
      shipped: 'ship',
    });
    expect(ran).toEqual(['north', 'south', 'address', 'card', 'invoice', 'cursor', 'pack', 'ship']);
  });

  it('keeps a failure that the old version has saved, and gives later steps attempts, after the handler has got the option steps', async () => {
    const deploy = deploys();
    async function handle(_: Job, ctx: WorkflowContext): Promise<unknown> {
      const payment = await ctx.step('card', work('card', 1)).catch(() => ctx.step('invoice', work('invoice')));
      await ctx.sleep('cool-off', WEEK);
      return [payment, await ctx.step('ship', work('ship', 2))];
    }
    const { id } = await (await deploy('old', { order: handle })).enqueue({ type: 'order', maxAttempts: 1 });
    await reached(id, isAsleep);

    const steps: HandlerOptions['steps'] = { maxAttempts: 3, backoff: { baseMs: 1, capMs: 1 } };
    await (await deploy('new', { order: { handle, steps } })).runNow(id);
    expect(await queue!.result(id)).toEqual(['invoice', 'ship']);
    expect(ran).toEqual(['card', 'invoice', 'ship', 'ship', 'ship']);
  });
}

describeWith([HISTORY], 'workflows of version 0.4.0 and this version', () => {
  let directory: string;
  let places = 0;
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'orchd-release-'));
    versions.old = await importRelease(directory);
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  describe('on the WAL', () => itContinuesWorkflows(() => ({ dataDir: orchd.folder() })));

  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    itContinuesWorkflows(() => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `place-${++places}` }));
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itContinuesWorkflows(() => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `place_${++places}` }));
  });
});
