import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { createQueue } from 'orchd';
import { ManualClock } from '@orchd/storage/testing';
import { ROUTES } from '../../libs/api/src/api.fixture.js';
import { describePostgres } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith } from '../harness/describe-with.js';
import { REDIS } from '../harness/redis.js';
import { COSTS, UNMEASURED, type Call } from './costs.js';
import { METERS, type Meter, type StorageKind } from './meters.js';
import { DIMENSIONS, Site } from './site.js';

jest.setTimeout(300_000);

/** At ten times the size, an index is a level deeper and the calls have left some jobs behind, so a cost may rise this much. */
const TOLERANCE = { factor: 3, units: 30 };
/** This call has to read every job, so its growth proves that the meter works. */
const CONTROL = 'search, without an index';

function methodsOf(object: object, prefix = ''): string[] {
  const prototype = Object.getPrototypeOf(object) as object;
  if (prototype === Object.prototype) return [];
  const methods = Object.entries(Object.getOwnPropertyDescriptors(prototype)).filter(
    ([name, { value }]) => name !== 'constructor' && value,
  );
  return [...methods.map(([name]) => prefix + name), ...methodsOf(prototype, prefix)];
}

it('has a row for every method of the queue and every GET route', async () => {
  const queue = await createQueue({ storage: 'memory' });
  await queue.close();
  const methods = [...methodsOf(queue), ...methodsOf(queue.schedules, 'schedules.'), ...methodsOf(queue.fleet, 'fleet.')];
  const routes = ROUTES.filter(({ method }) => method === 'GET').map(({ path }) => `GET ${path}`);
  const rows = COSTS.map(([name]) => name.split(/[,?]/)[0]);
  expect(new Set([...rows, ...UNMEASURED])).toEqual(new Set([...methods, ...routes, 'an idle worker']));
});

/** Returns the lowest cost of several runs, because the first ones may prepare statements and fill caches. It stops at a cost that is `enough`. */
async function measure(site: Site, meter: Meter, call: Call, runs: number, enough = 0): Promise<number> {
  const start = await meter.read();
  await call(site);
  const cost = (await meter.read()) - start;
  return runs === 1 || cost <= enough ? cost : Math.min(cost, await measure(site, meter, call, runs - 1, enough));
}

function defineTests(kind: StorageKind): void {
  let meter: Meter;

  beforeAll(async () => {
    meter = await METERS[kind]();
    // Time stands still, so that neither a cache nor the time limit of a search depends on the machine's speed.
    jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  });

  afterAll(async () => {
    jest.restoreAllMocks();
    await meter.stop?.();
  });

  it.each(DIMENSIONS)('grow with "%s" only if their row allows it', async (dimension) => {
    const site = await Site.open(meter.create(dimension, new ManualClock(Date.now())));
    try {
      const rows = COSTS.filter(([name, { all = [], [kind]: here = [] }]) => name === CONTROL || ![...all, ...here].includes(dimension));
      const small = new Map<string, number>();
      await site.grow(dimension);
      await meter.prepare?.(site.storage);
      for (const [name, , call] of rows) small.set(name, await measure(site, meter, call, 2));

      for (let i = 1; i < 10; i++) await site.grow(dimension);
      await meter.prepare?.(site.storage);
      const grown = [];
      for (const [name, , call] of rows) {
        const from = small.get(name)!;
        const limit = TOLERANCE.factor * from + TOLERANCE.units;
        const to = await measure(site, meter, call, name === CONTROL ? 1 : 3, limit);
        if (to > limit) grown.push({ name, from, to });
      }
      expect(grown).toMatchObject([{ name: CONTROL }]);
    } finally {
      await site.close();
    }
  });
}

describe('the jobs that calls visit in memory', () => defineTests('memory'));
describeWith([REDIS], 'the commands of calls on Redis', () => defineTests('redis'));
describePostgres('the buffers of calls on PostgreSQL', () => defineTests('postgres'));
