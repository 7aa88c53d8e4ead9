import { afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import type { StorageSettings } from '@orchd/storage';
import { createQueue, type Queue } from 'orchd';
import { migrate } from 'orchd/storage/migration';
import { eventually, ServiceFixture } from '../harness/index.js';

/** The runs are far in the future, so that none becomes due on a slow machine. */
const TIME = `${new Date().getUTCFullYear() + 2}-01-01T00:00:00.000Z`;
const NAME = 'pay:monthly';
const RUN = `${NAME}:${TIME}`;
const monthly = { cron: '0 0 1 * *', startAt: TIME };

const ignore = (): void => undefined;
const orchd = new ServiceFixture('file');
const queues: Queue[] = [];
afterEach(async () => {
  for (const queue of queues.splice(0).reverse()) await queue.close();
});

async function startWorker(settings: StorageSettings) {
  const lines: string[] = [];
  const note = (line: string) => lines.push(line);
  const log = { debug: ignore, info: note, warn: note, error: note };
  const queue = await createQueue({ ...settings, log, handlers: { pay: { schedules: { monthly }, handle: ignore } } });
  queues.push(queue);
  return {
    queue,
    logsPause: () => eventually('the pause is logged', () => lines.some((line) => /monthly.*paused/.test(line))),
    runIs: (state?: string) => eventually(`the run is ${state ?? 'absent'}`, async () => (await queue.get(RUN))?.state === state),
  };
}

async function pauseAndStop(settings: StorageSettings): Promise<void> {
  const { queue, runIs } = await startWorker(settings);
  await runIs('delayed');
  await queue.schedules.pause(NAME);
  await queue.close();
}

describe('a paused schedule on a remote storage', () => {
  const ALL = 'work+enqueue+read+operate';
  // A worker needs `read` to find the runs of its schedules.
  const WORKERS = ['work+enqueue+read', ALL];
  const nameOf = (scopes: string) => scopes.replaceAll('+', '-');
  const tokenOf = (scopes: string) => `${nameOf(scopes)}-0123456789abcdef`;
  const as = (scopes: string): StorageSettings => ({ storage: 'remote', remoteUrl, remoteToken: tokenOf(scopes) });
  let remoteUrl: string;

  async function connect(scopes: string): Promise<Queue> {
    const queue = await createQueue(as(scopes));
    queues.push(queue);
    return queue;
  }

  beforeAll(async () => {
    const tokens = [...WORKERS, 'read', 'enqueue', 'work', 'read+operate'].map((one) => `${nameOf(one)}:${one}:${tokenOf(one)}`);
    ({ url: remoteUrl } = await orchd.start({ flags: ['--role', 'api', '--remote-types', 'pay', '--api-token', tokens.join()] }));
  });

  it.each(WORKERS)('is obeyed by a worker with %s', async (scopes) => {
    await pauseAndStop(as(ALL));
    const worker = await startWorker(as(scopes));
    await worker.logsPause();
    const { schedules } = await connect('read+operate');
    await eventually('the schedule is listed', async () => (await schedules.get(NAME))?.paused === true);
    expect(await worker.queue.get(RUN)).toBeNull();
    await schedules.resume(NAME);
    await worker.runIs('delayed');
  });

  it.each(['read', 'enqueue', 'work', 'work+enqueue+read'])('cannot be paused or resumed with %s', async (scopes) => {
    const { queue, runIs } = await startWorker(as(ALL));
    await runIs('delayed');
    const { schedules } = await connect(scopes);
    await expect(schedules.pause(NAME)).rejects.toThrow('scope');
    expect(await queue.schedules.get(NAME)).toMatchObject({ paused: false });
    await queue.schedules.pause(NAME);
    await expect(schedules.resume(NAME)).rejects.toThrow('scope');
    expect(await queue.schedules.get(NAME)).toMatchObject({ paused: true });
    await queue.schedules.resume(NAME);
  });
});

it.each([false, true])('a pause moves to another storage (the target already has the run: %s)', async (hasRun) => {
  const [from, to] = [{ dataDir: orchd.folder() }, { dataDir: orchd.folder() }];
  await pauseAndStop(from);
  if (hasRun) {
    const early = await startWorker(to);
    await early.runIs('delayed');
    await early.queue.close();
  }
  await migrate({ from, to });
  const { queue, runIs, logsPause } = await startWorker(to);
  await logsPause();
  await runIs(hasRun ? 'cancelled' : undefined);
  expect(await queue.schedules.get(NAME)).toMatchObject({ paused: true, nextAt: null });
  await queue.schedules.resume(NAME);
  await runIs('delayed');
});
