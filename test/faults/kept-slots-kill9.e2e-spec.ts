import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createQueue, type Queue } from 'orchd';
import type { StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, repeatsOfTier, seeded, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import type { SeededRandom } from '../harness/seeded-random.js';

const KILLS = Number(process.env.ORCHD_KILL9_ROUNDS ?? 3);
const ACTIONS_PER_KILL = 20;
const PATIENCE_MS = 120_000;
/** The most tasks that each tenant may have open. The jobs of `raised` have a limit of 2, which an override raises. */
const LIMITS = { one: 1, three: 3, raised: 4 };
const TENANTS = Object.keys(LIMITS) as (keyof typeof LIMITS)[];
const WAITS = ['sleep', 'signal', 'backoff', 'childrenElsewhere', 'childrenInGroup', 'death'];

/** A line of the ledger that harness/kept-slots-worker.mjs writes. */
interface Entry {
  readonly event: 'open' | 'close';
  readonly id: string;
  readonly epoch: number;
  readonly key: string;
}

const ignore = () => undefined;
const folders = new ServiceFixture();
const workers = new Set<ChildProcess>();

async function kill(worker: ChildProcess): Promise<void> {
  workers.delete(worker);
  if (worker.exitCode !== null) return;
  worker.kill('SIGKILL');
  await once(worker, 'close');
}

/** Returns the most tasks that each tenant had open at the same time, and the tasks that were never closed. */
function readLedger(entries: readonly Entry[]): { peaks: Record<string, number>; open: string[] } {
  const epochs = new Map<string, number>();
  const open = new Map<string, string>();
  const peaks: Record<string, number> = {};
  for (const { event, id, epoch, key } of entries) {
    // No limit covers a worker that has lost its lease.
    if (epoch < (epochs.get(id) ?? 0)) continue;
    epochs.set(id, epoch);
    if (event === 'close') open.delete(id);
    else open.set(id, key);
    peaks[key] = Math.max(peaks[key] ?? 0, [...open.values()].filter((other) => other === key).length);
  }
  return { peaks, open: [...open.keys()] };
}

function enqueueVideos(queue: Queue, random: SeededRandom, key: keyof typeof LIMITS, count: number, wait?: string): Promise<unknown> {
  const group = { key, limit: key === 'raised' ? 2 : LIMITS[key], keepSlot: true };
  const video = () => ({ type: 'video', payload: wait ?? random.pick(WAITS), group, maxRequeues: 1000 });
  return queue.enqueueMany(Array.from({ length: count }, video));
}

async function signalAll(queue: Queue): Promise<void> {
  const { jobs } = await queue.list({ state: 'delayed', limit: 1000 });
  for (const { id, waitsFor } of jobs) if (waitsFor === 'signal') await queue.signal(id, 'rendered');
}

async function operate(queue: Queue, random: SeededRandom, entries: readonly Entry[]): Promise<void> {
  const key = random.pick(TENANTS);
  const actions = [
    () => queue.cancel(random.pick(entries.slice(-10)).id),
    () => queue.bulk('cancel', { group: key, type: 'video', states: ['delayed', 'ready'] }),
    () => queue.bulk('retry', { group: key, states: ['dead'] }),
    () => queue.pauseGroup('default', key, { forMs: 100 }),
    () => queue.overrideGroup('default', 'raised', random.pick([null, { limit: 1 }, { limit: LIMITS.raised }])),
  ];
  await random.pick(actions)();
  await enqueueVideos(queue, random, key, 3);
}

async function runWithKills(settings: StorageSettings, queue: Queue, random: SeededRandom): Promise<Entry[]> {
  const ledger = join(folders.folder(), 'ledger');
  writeFileSync(ledger, '');
  const entries = (): Entry[] =>
    readFileSync(ledger, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Entry);
  const start = () => {
    const args = [
      join(import.meta.dirname, '../harness/kept-slots-worker.mjs'),
      JSON.stringify({ settings: { ...settings, leaseMs: 1000 }, ledger }),
    ];
    workers.add(spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] }));
  };
  const isDrained = async () => (await queue.list({ type: 'video', limit: 1000 })).jobs.every(({ finishedAt }) => finishedAt !== null);
  const signalUntil = (what: string, holds: () => boolean | Promise<boolean>) =>
    eventually(what, () => signalAll(queue).then(holds), PATIENCE_MS);

  // These jobs wait for their signals until every limit has been reached.
  for (const key of TENANTS) await enqueueVideos(queue, random, key, 8, 'signal');
  await queue.overrideGroup('default', 'raised', { limit: LIMITS.raised });
  start();
  start();
  await eventually('the limits', () => TENANTS.every((key) => readLedger(entries()).peaks[key]! >= LIMITS[key]), PATIENCE_MS);

  for (let action = 1; action <= KILLS * ACTIONS_PER_KILL; action++) {
    const length = entries().length + random.between(1, 12);
    await signalUntil('more work', async () => entries().length >= length || (await isDrained()));
    await operate(queue, random, entries()).catch((error: unknown) => expect(error).toMatchObject({ code: 'already_finished' }));
    if (action % ACTIONS_PER_KILL > 0) continue;
    await kill(random.pick([...workers]));
    start();
  }
  await signalUntil('all jobs to finish', isDrained);
  return entries();
}

function itKeepsLimits(place: () => StorageSettings): void {
  it(
    'reach their limits, never exceed them, and all finish despite kills, cancellations, retries, pauses and overrides',
    async () => {
      const settings = place();
      const queue = await createQueue({ ...settings, log: { debug: ignore, warn: ignore, error: ignore } });
      await seeded(async (random) => {
        expect(readLedger(await runWithKills(settings, queue, random))).toEqual({ peaks: LIMITS, open: [] });
      }).finally(() => Promise.all([...workers].map(kill)).then(() => queue.close()));
    },
    (KILLS + 2) * PATIENCE_MS,
  );
}

const storages = repeatsOfTier(['wal', 'redis', 'postgres']);

if (storages.includes('wal'))
  describe('workflows with keepSlot on a shared directory', () => {
    itKeepsLimits(() => ({ storage: 'wal', dataDir: folders.folder(), shareDataDir: true }));
  });

if (storages.includes('redis'))
  describeWith([REDIS], 'workflows with keepSlot on Redis', () => {
    const redis = new RedisFixture();
    itKeepsLimits(() => ({ storage: 'redis', redisUrl: redis.server.url }));
  });

if (storages.includes('postgres'))
  describePostgres('workflows with keepSlot on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itKeepsLimits(() => ({ storage: 'postgres', postgresUrl: server.url() }));
  });
