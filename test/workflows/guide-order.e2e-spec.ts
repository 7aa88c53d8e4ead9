import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { BulkReport, Job, StorageSettings } from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { byTier, describeWith, eventually, repeatsOfTier, seeded, type SeededRandom, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { LATE_MS, MockProvider, type ProviderCall } from './mock-provider.js';
import { Shop, type Recipe, type Setup } from './shop.js';

const ORDERS = Number(process.env.ORCHD_ORDERS ?? 72);
const ORDERS_PER_DISRUPTION = 18;
const ALL = { type: 'order.fulfil' };

jest.setTimeout(300_000 + ORDERS * 1000);

/** What happens to an order in addition to the random failures. The calls in `broken` fail until the provider is healthy. */
const FATES: { broken?: ProviderCall['name'][]; cancelDuring?: ProviderCall['name']; cancelsAnyTime?: true }[] = [
  {},
  { cancelDuring: 'charge' },
  { cancelDuring: 'ship' },
  { cancelsAnyTime: true },
  { broken: ['read'] },
  { broken: ['ship'] },
  { broken: ['ship', 'refundIfCharged'] },
  { broken: ['ship'], cancelDuring: 'stopShipment' },
  { broken: ['ship'], cancelDuring: 'refundIfCharged' },
  { broken: ['refundIfCharged'], cancelDuring: 'charge' },
];
/** The signal `stop` is stored before the carrier answers, so shipping cannot win the race of these orders. */
const isStopped = (order: string): boolean => Number(order) % 4 === 3;

async function runShop(setup: Omit<Setup, 'providerUrl'>, settings: StorageSettings, random: SeededRandom): Promise<void> {
  const { recipe, handlerFile } = setup;
  // Most fates decide an order before its race does, so only every third order of that recipe has one.
  const fateOf = (order: string) => (recipe === 'race' && Number(order) % 3 > 0 ? {} : FATES[Number(order) % FATES.length]!);
  const counts = { disruptions: 0, retries: 0, charged: 0, shipped: 0, refunded: 0, done: 0, dead: 0, cancelled: 0, cleanedUp: 0 };
  let onEffect: ((pid: number) => void) | undefined;
  const provider: MockProvider = new MockProvider(random, {
    rejects: ({ name, order }) => provider.state !== 'healthy' && fateOf(order).broken?.includes(name) === true,
    async beforeAnswer({ name, order, pid }) {
      if (fateOf(order).cancelDuring === name) await shop.ask('cancel', order);
      if (recipe === 'race' && name === 'ship' && isStopped(order)) await shop.ask('signal', order, 'stop', null, { key: 'once' });
      if (shop.pids('worker').includes(pid)) onEffect?.(pid);
    },
  });
  const shop = new Shop(
    { ...setup, providerUrl: await provider.listen() },
    { ...settings, workers: handlerFile ? 3 : 16, leaseMs: 2000, shutdownGraceMs: 100 },
  );

  /** Each one starts while the worker with this pid waits for the answer to a call that has taken effect. */
  const disruptions: ((pid: number) => Promise<unknown>)[] = [
    (pid) => shop.restart(pid, 'SIGKILL'),
    () => Promise.all([...shop.pids('worker'), ...shop.pids('web')].map((pid) => shop.restart(pid, 'SIGTERM'))),
    (pid) => Promise.all([pid, ...shop.pids('web')].map((each) => shop.restart(each, 'SIGKILL'))),
    async () => {
      provider.state = 'down';
      await setTimeout(LATE_MS);
      provider.state = 'flaky';
    },
  ];

  async function place(order: string): Promise<void> {
    await shop.ask('enqueue', { ...ALL, id: order, payload: { order }, backoff: { baseMs: 10, capMs: 40 } });
    if (fateOf(order).cancelsAnyTime) await setTimeout(random.between(0, 200)).then(() => shop.ask('cancel', order));
  }

  async function disrupt(): Promise<void> {
    let effects = random.between(1, ORDERS_PER_DISRUPTION / 2);
    const pid = await new Promise<number>((resolve) => (onEffect = (caller) => --effects === 0 && resolve(caller)));
    await disruptions[counts.disruptions++ % disruptions.length]!(pid);
  }

  async function retryAll(): Promise<void> {
    counts.retries += (await shop.ask<BulkReport>('bulk', 'retry', { ...ALL, states: ['dead', 'cancelled'] }))!.count;
  }

  /** Skips the week before the review, and resolves with the finished jobs. */
  async function finish(orders: string[]): Promise<Job[]> {
    const jobs: Job[] = [];
    for (const order of orders) {
      await eventually(`order ${order} finishes`, async () => {
        const job = (await shop.ask<Job>('get', order))!;
        if (job.state === 'delayed') await shop.ask('bulk', 'run', ALL, { stopWaiting: true });
        return job.finishedAt !== null && jobs.push(job);
      });
    }
    return jobs;
  }

  const orders: string[] = [];
  try {
    await Promise.all([shop.start('worker'), shop.start('worker'), shop.start('web')]);
    while (orders.length < ORDERS) {
      const wave = Array.from({ length: ORDERS_PER_DISRUPTION }, (_, i) => String(orders.length + i));
      orders.push(...wave);
      await Promise.all([disrupt(), retryAll(), ...wave.map(place)]);
    }
    await finish(orders);
    // One retry after the repair must be enough to make every refund that is still owed.
    provider.state = 'healthy';
    await retryAll();
    for (const { state, cleanUp } of await finish(orders)) {
      counts[state as 'done' | 'dead' | 'cancelled']++;
      if (cleanUp === 'done') counts.cleanedUp++;
    }
    await provider.idle();
  } finally {
    await shop.close();
    await provider.close();
  }

  const wrong = [...provider.accounts].filter(([, { charges, parcels, refunds, isAskedForReview }]) => {
    return charges.size > 1 || parcels.size + refunds.size !== charges.size || (isAskedForReview && parcels.size === 0);
  });
  expect(wrong).toEqual([]);
  expect([...provider.winners].filter(([order, names]) => names.size > 1 || (isStopped(order) && names.has('ship')))).toEqual([]);
  const winners = new Set([...provider.winners.values()].flatMap((names) => [...names]));
  expect(winners).toEqual(new Set(recipe === 'race' ? ['ship', 'stop', 'deadline'] : []));
  for (const { charges, parcels, refunds } of provider.accounts.values()) {
    counts.charged += charges.size;
    counts.shipped += parcels.size;
    counts.refunded += refunds.size;
  }
  if (process.env.ORCHD_ORDERS)
    process.stdout.write(`${orders.length} orders with ${recipe} on ${settings.storage}: ${JSON.stringify(counts)}\n`);
  expect(Object.entries(counts).filter(([, count]) => count === 0)).toEqual(recipe === 'catch' ? [] : [['dead', 0]]);
}

function itBalancesTheBooks(title: string, settings: () => StorageSettings, recipe: Recipe = 'cancelOnFailure'): void {
  it(`either ships or refunds every charged order of the guide ${title}`, () =>
    seeded((random) => runShop({ recipe }, settings(), random)));
}

const fixture = new ServiceFixture();

/** The short tier runs only the mode `inShortTier`. */
function itRacesTheCarrier(title: string, settings: () => StorageSettings | Promise<StorageSettings>, inShortTier?: string): void {
  for (const mode of ['inline', 'in a process'].filter((each) => byTier({ short: each === inShortTier, full: true })))
    it(`keeps the books and the winner if shipping races against a signal and a deadline ${title}, ${mode}`, () => {
      const handlerFile = mode === 'inline' ? undefined : join(fixture.folder(), 'order.mjs');
      return seeded(async (random) => runShop({ recipe: 'race', handlerFile }, await settings(), random));
    });
}

const sharedDirectory = (): StorageSettings => ({ storage: 'wal', dataDir: fixture.folder(), shareDataDir: true });

itBalancesTheBooks('on a shared directory', sharedDirectory);
itBalancesTheBooks('when a catch block undoes the work', sharedDirectory, 'catch');
itRacesTheCarrier('on a shared directory', sharedDirectory, 'inline');
itRacesTheCarrier('on a remote service', async () => {
  const { url } = await fixture.start({ flags: ['--role', 'api', '--remote-types', ALL.type] });
  return { storage: 'remote', remoteUrl: url };
});

const storages = repeatsOfTier(['redis', 'postgres']);

if (storages.includes('redis'))
  describeWith([REDIS], 'Redis', () => {
    const redis = new RedisFixture();
    itBalancesTheBooks('on Redis', () => ({ storage: 'redis', redisUrl: redis.server.url }));
    let count = 0;
    itRacesTheCarrier('on Redis', () => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `race-${++count}` }));
  });

if (storages.includes('postgres'))
  describePostgres('PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itBalancesTheBooks('on PostgreSQL', () => ({ storage: 'postgres', postgresUrl: server.url() }));
    let count = 0;
    itRacesTheCarrier('on PostgreSQL', () => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `race_${++count}` }));
  });
