// Four workers with their own connections share the jobs of two queues. How evenly they do so depends on timing, so these tests repeat a
// burst until one is spread. `turns.spec.ts` checks the exact rules on a manual clock.
import { afterEach, expect, it, jest } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { createQueue, type CreateQueueOptions, type Queue } from 'orchd';
import { silentLog } from '../../libs/queue/src/logging/log.js';
import { latch } from '../../libs/queue/src/workflow/workflow.fixture.js';
import { describePostgres } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { command, describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { startSite, type Site } from '../outages/servers.js';

jest.setTimeout(300_000);

const orchd = new ServiceFixture('file');
const members: Queue[] = [];
const ran: string[] = [];
let site: Site | undefined;
let gate = latch();

afterEach(async () => {
  gate.open();
  for (const member of members.splice(0).reverse()) await member.close();
  await site?.close();
  site = undefined;
  expect(new Set(ran).size).toBe(ran.splice(0).length);
});

async function startFleet(options: CreateQueueOptions, size = 4): Promise<void> {
  const handlers = { 'job.work': ({ id }: { id: string }) => ran.push(id) && gate.promise };
  for (let i = 0; i < size; i++)
    members.push(await createQueue({ log: silentLog, outageWaitMs: 60_000, queues: { default: 16, other: 16 }, handlers, ...options }));
}

const busy = () => members.map(({ workerPool }) => workerPool!.snapshot().workers.busy);
const total = () => busy().reduce((sum, jobs) => sum + jobs);

/** Resolves with the number of jobs that each member has taken. */
async function burst(queue: string, size = 16): Promise<number[]> {
  // A worker whose job has just finished does not wait for its turn.
  await setTimeout(300);
  gate = latch();
  await members[0]!.enqueueMany(Array.from({ length: size }, () => ({ type: 'job.work', queue })));
  await eventually('all jobs to start', () => total() === size);
  const shares = busy();
  gate.open();
  await members[0]!.untilEmpty();
  return shares;
}

async function untilSpread(queue: string): Promise<void> {
  await eventually(`a burst to be spread in '${queue}'`, async () => (await burst(queue)).every((jobs) => jobs >= 2 && jobs <= 8));
}

describePostgres('a fleet', () => {
  describeWith([REDIS, command('pgbouncer')], 'of real workers', () => {
    it.each(['redis', 'postgres', 'pgbouncer', 'remote'] as const)(
      'shares bursts on %s, also after an outage between two turns',
      async (storage) => {
        site = await startSite(storage, 'freeze', orchd);
        await startFleet(site.settings);
        await untilSpread('default');
        gate = latch();
        await members[0]!.enqueueMany(Array.from({ length: 64 }, () => ({ type: 'job.work' })));
        await site.interrupt(500);
        await eventually('all workers to be busy', () => total() === 64);
        gate.open();
        await members[0]!.untilEmpty();
        await untilSpread('other');
      },
    );

    it.each(['redis', 'postgres'] as const)('shares bursts after a restart of %s', async (storage) => {
      site = await startSite(storage, 'restart', orchd);
      await startFleet(site.settings);
      await untilSpread('default');
      await site.interrupt(500);
      await untilSpread('default');
    });

    it.each(['thread', 'process'] as const)('shares jobs that run in a %s', async (runIn) => {
      site = await startSite('redis', 'restart', orchd);
      const file = join(orchd.folder(), 'work.mjs');
      writeFileSync(file, "export const handle = (_, { signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve));");
      await startFleet({ ...site.settings, handlers: { 'job.work': { module: pathToFileURL(file), runIn } } }, 2);
      await eventually('each process to take one of two jobs', async () => {
        await setTimeout(1200);
        const jobs = await members[0]!.enqueueMany([{ type: 'job.work' }, { type: 'job.work' }]);
        await eventually('both jobs to start', () => total() === 2);
        const [share] = busy();
        for (const { id } of jobs) await members[0]!.cancel(id);
        await eventually('both jobs to stop', () => total() === 0);
        return share === 1;
      });
    });
  });
});

it('shares bursts on a shared data directory', async () => {
  await startFleet({ dataDir: orchd.folder(), shareDataDir: true });
  await untilSpread('default');
});

it('leaves a part of a burst to an HTTP worker that waits behind the pools', async () => {
  const service = await orchd.start({ storage: 'wal', flags: ['--role', 'api', '--remote-types', 'job.*'] });
  await startFleet({ storage: 'remote', remoteUrl: service.url });
  await untilSpread('default');
  await setTimeout(300);
  gate = latch();
  const claim = service.post<{ jobs: unknown[] }>('/work/claim', { types: ['job.work'], limit: 4, wait_ms: 30_000, worker: 'script' });
  await eventually('the HTTP worker', async () => (await members[0]!.fleet.processes()).length === 5);
  await members[0]!.enqueueMany(Array.from({ length: 16 }, () => ({ type: 'job.work' })));
  expect((await claim).body.jobs).toHaveLength(4);
  await eventually('the pools to take the rest', () => total() === 12);
});
