import { expect, it } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { createStorage } from '@orchd/storage';
import { Redis } from 'ioredis';
import { eventually } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { describeWith } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

/** A rate can only be measured over time. This period includes the moment at which all long polls time out. */
const WINDOW_S = 12;
/** A pause of this length separates two rounds of commands. */
const QUIET_MS = 400;

describeWith([REDIS], 'an idle process on Redis', () => {
  const redis = new RedisFixture();

  /** Starts a process in its own database. With 0 queues, it has no workers. */
  async function start(db: number, queueCount: number) {
    const storage = await createStorage({ storage: 'redis', redisUrl: `${redis.server.url}/${db}` });
    await storage.open();
    const registry = new HandlerRegistry();
    registry.register('job', () => 'ran');
    const queues = Object.fromEntries(Array.from({ length: queueCount }, (_, i) => [`queue${i}`, { workers: 4 }]));
    const pool = queueCount === 0 ? null : new WorkerPool(storage, registry, { queues });
    const queue = new QueueService(storage, registry, {}, pool);
    pool?.start();
    return { storage, pool, queue };
  }

  it('sends at most two commands a second with 1 or 100 queues, and none if it only enqueues', async () => {
    const monitor = await new Redis(redis.server.url, { protocol: 2, lazyConnect: true }).monitor();
    const repaired = new Set<string>();
    const longPolls = [0, 0, 0];
    monitor.on('monitor', (_time: string, args: string[], source: string, db: string) => {
      // A new namespace gets an index repair, which can pause for longer than QUIET_MS. Its last script has the argument `stay`.
      if (args.includes('stay')) repaired.add(db);
      if (args[0] === 'xread' && source !== 'lua') longPolls[Number(db)]! += 1;
    });
    const processes = await Promise.all([0, 1, 100].map((queueCount, db) => start(db, queueCount)));
    try {
      let sent: string[][] = [[], [], []];
      let lastSentMs = performance.now();
      monitor.on('monitor', (_time: string, [command]: string[], source: string, db: string) => {
        if (source !== 'lua') sent[Number(db)]!.push(command!);
        lastSentMs = performance.now();
      });
      await eventually(() => expect(repaired.size).toBe(processes.length));
      // A worker defers part of its start, such as the scan for unserved jobs. That part is over when its first long poll times out.
      await eventually(() => expect(Math.min(...longPolls.slice(1))).toBeGreaterThan(1), 30_000);
      await eventually(() => expect(performance.now() - lastSentMs).toBeGreaterThan(QUIET_MS));
      sent = [[], [], []];
      const startedMs = performance.now();
      await sleep(WINDOW_S * 1000);
      const [producer, ...workers] = sent;
      expect(producer).toEqual([]);
      for (const commands of workers) expect(commands.length / ((performance.now() - startedMs) / 1000)).toBeLessThanOrEqual(2);

      // The sweep would need minutes to reach this queue, so only a notification can wake its worker in time.
      const { queue } = processes[2]!;
      const { id } = await queue.enqueue({ type: 'job', queue: 'queue99' });
      await eventually(async () => expect(await queue.get(id)).toMatchObject({ state: 'done' }), 20_000);

      await redis.server.do('config', 'set', 'maxmemory', '1');
      await eventually(async () => expect(await processes[0]!.storage.checkHealth()).toMatchObject({ state: 'full' }));
    } finally {
      monitor.disconnect();
      await Promise.all(processes.map(({ pool }) => pool?.finish() ?? Promise.resolve()));
      await Promise.all(processes.map(({ storage }) => storage.close()));
    }
  });
});
