// Version 1.1.0 accepted mistakes that are rejected in new input. Whatever it has stored with them must keep working. It has written the
// logs in `golden/1.1.0/mistakes` from the requests and the handlers in this file.
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import {
  createQueue,
  type CreateQueueOptions,
  type Job,
  type JobRequest,
  type Queue,
  type ScheduleRequest,
  type WorkflowContext,
} from 'orchd';
import { silentLog as log } from '../../libs/queue/src/logging/log.js';
import { eventually, ServiceFixture } from '../harness/index.js';

/** The logs were written in the hour before this time. */
const NOW = 1_799_158_790_000;
const AT = NOW + 86_400_000;
const WEEK = 604_800_000;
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

// A duration counts as a timestamp only if it is close to `Date.now()`.
beforeEach(() => {
  const { now } = Date;
  const shift = NOW - now();
  jest.spyOn(Date, 'now').mockImplementation(() => now() + shift);
});
afterEach(() => {
  jest.restoreAllMocks();
});

async function openLog(name: string, handlers: CreateQueueOptions['handlers']): Promise<void> {
  dataDir = orchd.folder();
  const golden = join(import.meta.dirname, 'golden/1.1.0/mistakes', `${name}.log.gz`);
  writeFileSync(join(dataDir, 'wal-0000000001.log'), gunzipSync(readFileSync(golden)));
  queue = await createQueue({ storage: 'wal', dataDir, walSegmentBytes: 262_144, log, handlers });
}

const stateOf = async (id: string) => (await queue.waitFor(id))!.state;

describe('mistakes that 1.1.0 has stored', () => {
  it('do not keep a job from being edited, retried, started over or finished', async () => {
    const requests = Object.entries(REQUESTS).map(([payload, options]) => ({ type: 'mail', payload, maxAttempts: 1, ...options }));
    const mail = ({ payload }: Job) => (payload === 'fixed' ? null : Promise.reject(new Error('wrong address')));
    await openLog('jobs', { mail, part: () => null });
    const { jobs } = await queue.list({ type: 'mail' });
    for (const request of requests) {
      const { id } = jobs.find(({ payload }) => payload === request.payload)!;
      await expect(queue.enqueue(request)).rejects.toMatchObject({ code: 'invalid_argument' });
      if ((await queue.get(id))!.runAt > AT && !request.children) await queue.runNow(id);
      expect(await stateOf(id)).toBe('dead');
      // No version can start over a job that was enqueued with children.
      if (!request.children) expect(await stateOf((await queue.startOver(id, { payload: 'fixed' })).id)).toBe('done');
      await queue.update(id, { payload: 'fixed' });
      await queue.retry(id);
      expect(await stateOf(id)).toBe('done');
    }
  });

  it('do not keep a waiting workflow from finishing, even after a retry', async () => {
    // This step had failed once when the log was written.
    const flaky = () => null;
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
    await openLog('workflows', { order, part: () => null });
    await queue.signal('signal', 'go', null);
    for (const id of ['sleep', 'stepBackoff', 'stepOption']) await queue.runNow(id);
    for (const id of ids) {
      expect(await queue.waitFor(id)).toMatchObject({ id, state: 'dead', error: { message: expect.stringContaining('out of stock') } });
      retried.add(id);
      await queue.retry(id);
      expect(await stateOf(id)).toBe('done');
    }
  });

  it.each(['sleep', 'signal'])('do not keep a loop of a sleep next to a signal from finishing, if it has started its %s', async (first) => {
    async function order({ id }: Job, ctx: WorkflowContext): Promise<string> {
      for (const round of [1, 2]) {
        const waits = [() => ctx.sleep(`pace-${round}`, round === 1 && id === 'sleep' ? WEEK : 1), () => ctx.waitForSignal(`go-${round}`)];
        await Promise.all((id === 'sleep' ? waits : waits.reverse()).map((wait) => wait()));
      }
      return ctx.step('ship', () => 'shipped');
    }
    await openLog('joins', { order });
    if (first === 'sleep') await queue.runNow(first);
    for (const round of [1, 2]) await queue.signal(first, `go-${round}`);
    expect(await queue.result(first)).toBe('shipped');
  });

  it('do not keep a job that is snoozed until a timestamp, or a queue that is paused until one, from continuing', async () => {
    await openLog('snooze', { poll: () => null });
    await queue.resume('default');
    await queue.runNow('poll');
    expect(await stateOf('poll')).toBe('done');
  });

  it('do not keep a schedule from running, being stored again or being managed over HTTP', async () => {
    const schedules = Object.entries(SCHEDULES).map(([name, options]) => [name, { type: 'report', ...options }] as const);
    await openLog('schedules', { report: () => null });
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
});
