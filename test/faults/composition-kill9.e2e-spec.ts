import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createStorage, type JobGroup, type StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, repeatsOfTier, seeded, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const KILLS = Number(process.env.ORCHD_KILL9_ROUNDS ?? 5);
const MAX_ACTIVE = 5;
const PATIENCE_MS = 120_000;
const TEST_LIMIT_MS = (KILLS + 2) * PATIENCE_MS;

/** A line of the ledger that harness/composed-worker.mjs writes. For `ready` and `drained`, the id is that of the process. */
interface Entry {
  readonly event: 'ready' | 'drained' | 'start' | 'stop' | 'saved' | 'trigger' | 'index';
  readonly id: string | number;
  readonly epoch: number;
  readonly group: JobGroup;
  readonly name: string;
}

const tasks = (count: number, key: string, limit: number) =>
  Array.from({ length: count }, (_, value) => ({
    type: 'task',
    payload: { value, sleeps: value % 5 === 0 },
    group: { key, limit },
    maxRequeues: 1000,
  }));

const PARENTS = 4;
const CHILDREN = 6;
const TASKS_PER_TENANT = 6 * KILLS;
const JOBS = [
  ...[1, 2, 3].flatMap((limit) =>
    tasks(TASKS_PER_TENANT, `tenant${limit}`, limit).map((job, i) => ({ ...job, id: `t${limit}-${1000 + i}` })),
  ),
  ...Array.from({ length: PARENTS }, (_, i) => ({
    id: `parent${i}`,
    maxRequeues: 1000,
    ...(i % 2 === 0
      ? { type: 'static-parent', children: tasks(CHILDREN, 'children', 2) }
      : { type: 'dynamic-parent', payload: tasks(CHILDREN, 'children', 2) }),
  })),
];

const folders = new ServiceFixture();
const workers = new Set<ChildProcess>();

async function kill(worker: ChildProcess): Promise<void> {
  workers.delete(worker);
  if (worker.exitCode !== null) return;
  worker.kill('SIGKILL');
  await once(worker, 'close');
}

afterEach(() => Promise.all([...workers].map(kill)));

/** Runs the jobs in two processes, and repeatedly kills and replaces one of them. On the WAL, the second process waits for the directory. */
async function runWithKills(settings: StorageSettings): Promise<Entry[]> {
  const ledger = join(folders.folder(), 'ledger');
  writeFileSync(ledger, '');
  const entries = (): Entry[] =>
    readFileSync(ledger, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Entry);
  const until = (what: string, holds: (entries: Entry[]) => boolean) =>
    eventually(
      what,
      () => {
        for (const { exitCode } of workers) expect(exitCode).toBeNull();
        return holds(entries());
      },
      PATIENCE_MS,
    );
  const start = (jobs: readonly object[] = []) => {
    const args = [
      join(import.meta.dirname, '../harness/composed-worker.mjs'),
      JSON.stringify({ settings, ledger, maxActive: MAX_ACTIVE, jobs }),
    ];
    workers.add(spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] }));
  };
  const working = (all: Entry[]) => [...workers].filter(({ pid }) => all.some(({ event, id }) => event === 'ready' && id === pid));

  start(JOBS);
  await until('the jobs to be enqueued', (all) => working(all).length > 0);
  start();
  await seeded(async (random) => {
    for (let kills = 0; kills < KILLS; kills++) {
      const length = entries().length + random.between(10, 80);
      await until('more work', (all) => all.length >= length && working(all).length > 0);
      await kill(random.pick(working(entries())));
      start();
    }
  });
  await until('all jobs to finish', (all) => all.some(({ event }) => event === 'drained'));
  await Promise.all([...workers].map(kill));
  return entries();
}

function checkLedger(entries: readonly Entry[]): void {
  const stepOf = ({ id, name }: Entry) => `${id} ${name}`;
  const savedAt = new Map<string, number>();
  const repeated = entries.filter((entry) => {
    if (entry.event === 'saved' && !savedAt.has(stepOf(entry))) savedAt.set(stepOf(entry), entry.epoch);
    return entry.event === 'start' && entry.epoch >= (savedAt.get(stepOf(entry)) ?? Infinity);
  });
  expect(repeated).toEqual([]);
  expect(savedAt.size).toBe(2 * (3 * TASKS_PER_TENANT + PARENTS * CHILDREN));

  // A saved step proves that its worker held the lease throughout. Other runs were killed or had lost their lease, so no limit covers them.
  const saved = new Set(entries.filter(({ event }) => event === 'saved').map((entry) => `${stepOf(entry)} ${entry.epoch}`));
  const runs = entries.filter(
    (entry) => (entry.event === 'start' || entry.event === 'stop') && saved.has(`${stepOf(entry)} ${entry.epoch}`),
  );
  const running = new Map<string, string>();
  let mostRunning = 0;
  for (const entry of runs) {
    if (entry.event === 'stop') running.delete(stepOf(entry));
    else running.set(stepOf(entry), entry.group.key);
    expect([...running.values()].filter((key) => key === entry.group.key).length).toBeLessThanOrEqual(entry.group.limit);
    mostRunning = Math.max(mostRunning, running.size);
  }
  expect(mostRunning).toBeGreaterThan(1);
  expect(mostRunning).toBeLessThanOrEqual(MAX_ACTIVE);

  const ordered = runs.filter(({ group }) => group.limit === 1).map(({ id }) => id);
  expect(ordered).toEqual(ordered.toSorted());

  for (const key of ['tenant1', 'tenant2', 'tenant3', 'children']) {
    const last = (wanted: string) => entries.findLastIndex(({ event, name }) => event === wanted && name === key);
    expect(last('index')).toBeGreaterThan(last('trigger'));
  }
}

async function checkStorage(settings: StorageSettings): Promise<void> {
  const storage = await createStorage({ ...settings, warn: () => undefined });
  await storage.open();
  try {
    expect(await storage.counts()).toMatchObject({ delayed: 0, ready: 0, active: 0, dead: 0, cancelled: 0 });
    for (let i = 0; i < PARENTS; i++) {
      const children = { open: 0, done: CHILDREN, dead: 0, cancelled: 0 };
      expect(await storage.get(`parent${i}`)).toMatchObject({ state: 'done', result: String((CHILDREN * (CHILDREN - 1)) / 2), children });
    }
  } finally {
    await storage.close();
  }
}

function itSurvivesKills(settings: () => StorageSettings): void {
  it(
    'exceed no limit, keep their order, repeat no finished step, lose no trigger and all finish while workers are killed',
    async () => {
      const chosen = settings();
      checkLedger(await runWithKills(chosen));
      await checkStorage(chosen);
    },
    TEST_LIMIT_MS,
  );
}

const storages = repeatsOfTier(['wal', 'redis', 'postgres']);

if (storages.includes('wal'))
  describe('composed jobs on the write-ahead log', () => {
    itSurvivesKills(() => ({ storage: 'wal', dataDir: folders.folder() }));
  });

if (storages.includes('redis'))
  describeWith([REDIS], 'composed jobs on Redis', () => {
    const redis = new RedisFixture();
    itSurvivesKills(() => ({ storage: 'redis', redisUrl: redis.server.url }));
  });

if (storages.includes('postgres'))
  describePostgres('composed jobs on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itSurvivesKills(() => ({ storage: 'postgres', postgresUrl: server.url() }));
  });
