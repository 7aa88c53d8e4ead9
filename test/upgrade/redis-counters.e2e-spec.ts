import { afterEach, beforeAll, expect, it } from '@jest/globals';
import * as current from 'orchd';
import { describeWith } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { historyUpTo, importRelease } from '../harness/releases.js';

const WEEK = 604_800_000;
const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };

describeWith([historyUpTo('0.4.0'), REDIS], 'the counts on Redis next to a process of version 0.4.0', () => {
  const redis = new RedisFixture();
  const queues: current.Queue[] = [];
  let old: typeof current;
  let places = 0;

  beforeAll(async () => {
    old = await importRelease('0.4.0');
  });
  afterEach(async () => {
    for (const queue of queues.splice(0)) await queue.close();
    places++;
  });

  async function open(version: typeof current, more = {}): Promise<current.Queue> {
    queues.push(await version.createQueue({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `place-${places}`, log, ...more }));
    return queues.at(-1)!;
  }

  it('include the jobs that either version has finished', async () => {
    const handlers = { mail: () => undefined };
    const [newer, older] = [await open(current, { handlers }), await open(old, { handlers })];
    for (let round = 1; round <= 3; round++) {
      await older.enqueueMany(Array.from({ length: 200 }, () => ({ type: 'mail', meta: { tenant: 'acme' } })));
      await newer.enqueueMany(Array.from({ length: 200 }, () => ({ type: 'mail', meta: { tenant: 'acme' } })));
      await older.enqueue({ type: 'mail', delayMs: WEEK });
      await newer.untilEmpty();
      const expected = { delayed: round, ready: 0, active: 0, done: 400 * round, dead: 0, cancelled: 0 };
      expect([await newer.counts('default'), await older.counts('default')]).toEqual([expected, expected]);
    }
  });

  it('follow changes of the older version that leave the total of each state as it was', async () => {
    const newer = await open(current);
    const { id } = await newer.enqueue({ type: 'mail', queue: 'first', delayMs: WEEK });
    expect(await newer.counts('first', ['delayed'])).toEqual({ delayed: 1 });

    const older = await open(old);
    await older.delete(id);
    await older.enqueue({ type: 'mail', queue: 'second', delayMs: WEEK });
    await older.close();
    expect(await newer.counts('first', ['delayed'])).toEqual({ delayed: 0 });
    expect(await newer.counts('second', ['delayed'])).toEqual({ delayed: 1 });
  });
});
