// The last release accepted mistakes that are rejected in new input. Whatever it has stored with them must keep working.
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { Readable } from 'node:stream';
import * as current from 'orchd';
import type { CreateQueueOptions, Job, JobRequest, Queue, ScheduleRequest, WorkflowContext } from 'orchd';
import { silentLog as log } from '../../libs/queue/src/logging/log.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const AT = Date.now() + 86_400_000;
const FOREIGN_BACKOFF = { type: 'fixed', delay: 5000 } as object;

const REQUESTS: Record<string, Partial<JobRequest>> = {
  delay: { delayMs: AT },
  timeout: { timeoutMs: AT },
  backoff: { backoff: { baseMs: AT, capMs: AT } },
  foreignBackoff: { backoff: FOREIGN_BACKOFF },
  debounce: { debounce: { key: 'ada', ms: AT } },
  parent: { children: [{ type: 'part' }], childrenTimeoutMs: AT },
};

const SCHEDULES: Record<string, Partial<ScheduleRequest>> = {
  aws: { cron: '* * * * ? *' },
  zone: { cron: '* * * * * *', timeZone: 'BST' },
  timeout: { everyMs: 1000, timeoutMs: AT },
  backoff: { everyMs: 1000, backoff: FOREIGN_BACKOFF },
  backoffNumber: { everyMs: 1000, backoff: 5000 as never },
  interval: { everyMs: AT },
};

// Hooks run in the order of their definition, and the queue must close before the fixture deletes its directory.
afterEach(() => queue?.close());
const orchd = new ServiceFixture();
let dataDir: string;
let queue: Queue;

beforeEach(() => {
  dataDir = orchd.folder();
});

/** Replaces the only process. */
async function deploy(version: typeof current, options: CreateQueueOptions = {}): Promise<void> {
  await queue?.close();
  queue = await version.createQueue({ storage: 'wal', dataDir, log, ...options });
}

const stateOf = async (id: string) => (await queue.waitFor(id))!.state;
const isDelayed = (id: string) =>
  eventually(`${id} waits`, async () => {
    const { state, starts } = (await queue.get(id))!;
    return state === 'delayed' && starts > 0;
  });

describeWith([HISTORY], `mistakes that ${LAST_RELEASE} has stored`, () => {
  it('do not keep a job from being edited, retried, started over or finished', async () => {
    await deploy(await importRelease());
    const requests = Object.entries(REQUESTS).map(([payload, options]) => ({ type: 'mail', payload, maxAttempts: 1, ...options }));
    const stored = await queue.enqueueMany(requests);

    const mail = ({ payload }: Job) => (payload === 'fixed' ? null : Promise.reject(new Error('wrong address')));
    await deploy(current, { handlers: { mail, part: () => null } });
    for (const [i, { id }] of stored.entries()) {
      await expect(queue.enqueue(requests[i]!)).rejects.toMatchObject({ code: 'invalid_argument' });
      if ((await queue.get(id))!.runAt > AT && !requests[i]!.children) await queue.runNow(id);
      expect(await stateOf(id)).toBe('dead');
      // No version can start over a job that was enqueued with children.
      if (!requests[i]!.children) expect(await stateOf((await queue.startOver(id, { payload: 'fixed' })).id)).toBe('done');
      await queue.update(id, { payload: 'fixed' });
      await queue.retry(id);
      expect(await stateOf(id)).toBe('done');
    }
  });

  it('do not keep a waiting workflow from finishing, even after a retry', async () => {
    let isOld = true;
    const flaky = () => (isOld ? Promise.reject(new Error('down')) : null);
    const waits: Record<string, (ctx: WorkflowContext) => Promise<unknown>> = {
      sleep: (ctx) => ctx.sleep('nap', AT),
      signal: (ctx) => ctx.waitForSignal('go', { timeoutMs: AT }),
      children: (ctx) => ctx.children('parts', [{ type: 'part', backoff: FOREIGN_BACKOFF }], { timeoutMs: AT }),
      childPayload: (ctx) => ctx.children('parts', [{ type: 'part', payload: { file: new Readable() } }]),
      stepBackoff: (ctx) => ctx.step('call', flaky, { maxAttempts: 2, backoff: { delayMs: AT } }),
      stepOption: (ctx) => ctx.step('call', flaky, { maxAttempts: 2, backoff: { delayMs: 3_600_000 }, retries: 3 } as object),
    };
    const retried = new Set<string>();
    async function order({ id }: Job, ctx: WorkflowContext): Promise<void> {
      await ctx.step('reserve', () => null, { retries: 3 } as object);
      await waits[id]!(ctx);
      if (!retried.has(id)) throw new Error('out of stock');
    }
    const ids = Object.keys(waits);
    await deploy(await importRelease(), { handlers: { order }, remoteTypes: ['part'] });
    await queue.enqueueMany(ids.map((id) => ({ type: 'order', id, maxAttempts: 1 })));
    await Promise.all(ids.map(isDelayed));

    isOld = false;
    await deploy(current, { handlers: { order, part: () => null } });
    await queue.signal('signal', 'go', null);
    for (const id of ['sleep', 'stepBackoff', 'stepOption']) await queue.runNow(id);
    for (const id of ids) {
      expect(await queue.waitFor(id)).toMatchObject({ id, state: 'dead', error: { message: expect.stringContaining('out of stock') } });
      retried.add(id);
      await queue.retry(id);
      expect(await stateOf(id)).toBe('done');
    }
  });

  it('do not keep a snoozed job or a paused queue from continuing', async () => {
    const old = await importRelease();
    await deploy(old, { handlers: { poll: () => Promise.reject(new old.SnoozeJob(AT)) } });
    const { id } = await queue.enqueue({ type: 'poll' });
    await isDelayed(id);
    await queue.pause('default', { forMs: AT });

    await deploy(current, { handlers: { poll: () => null } });
    await queue.resume('default');
    await queue.runNow(id);
    expect(await stateOf(id)).toBe('done');
  });

  it('do not keep a schedule from running, being stored again or being managed over HTTP', async () => {
    const schedules = Object.entries(SCHEDULES).map(([name, options]) => [name, { type: 'report', ...options }] as const);
    await deploy(await importRelease());
    for (const [name, request] of schedules) await queue.schedules.put(name, request);

    await deploy(current, { handlers: { report: () => null } });
    for (const [name, request] of schedules) {
      await expect(queue.schedules.put('new', request)).rejects.toMatchObject({ code: 'invalid_argument' });
      // The first run of that interval is tomorrow.
      if (name !== 'interval')
        expect(await stateOf(await eventually('a run', async () => (await queue.schedules.get(name))!.lastJobId))).toBe('done');
      expect(await stateOf((await queue.schedules.run(name)).id)).toBe('done');
      expect(await queue.schedules.put(name, request)).toMatchObject({ created: false });
      expect(await queue.schedules.put(name, { ...request, payload: 'edited' })).toMatchObject({ payload: 'edited' });
    }
    await queue.close();

    const service = await orchd.start({ dataDir, flags: ['--storage', 'wal', '--remote-types', 'report'] });
    expect(await service.call('GET', '/schedules')).toMatchObject({ status: 200, body: { schedules: { length: schedules.length } } });
    for (const [name] of schedules) {
      expect(await service.call('GET', `/schedules/${name}`)).toMatchObject({ status: 200, body: { payload: 'edited' } });
      expect(await service.call('POST', `/schedules/${name}/pause`)).toMatchObject({ status: 200, body: { paused: true } });
      expect(await service.call('POST', `/schedules/${name}/resume`)).toMatchObject({ status: 200, body: { paused: false } });
      expect(await service.call('POST', `/schedules/${name}/run`)).toMatchObject({ status: 200 });
    }
  });

  it('do not hide the schedule that one of its running workers declares', async () => {
    const schedules = { noon: { cron: '0 12 * * *', timeZone: 'BST' } };
    await deploy(await importRelease(), { shareDataDir: true, handlers: { report: { handle: () => null, schedules } } });
    const web = await current.createQueue({ storage: 'wal', dataDir, shareDataDir: true, log });
    try {
      expect(await eventually('the heartbeat', () => web.schedules.get('report:noon'))).toMatchObject({ timeZone: 'BST' });
      expect(await stateOf((await web.schedules.run('report:noon')).id)).toBe('done');
      expect(await web.schedules.pause('report:noon')).toMatchObject({ paused: true });
    } finally {
      await web.close();
    }
  });
});
