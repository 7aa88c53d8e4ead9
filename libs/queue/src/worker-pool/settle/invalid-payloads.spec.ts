import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import type { HandlerOptions } from '../../handler/handler.js';
import type { Schema } from '../../job/schema.js';
import { HOUR, Workflow } from '../../workflow/workflow.fixture.js';
import { SandboxFixture } from '../sandbox/sandbox.fixture.js';

const DELAYS_MS = [2000, 4000, 8000, 16_000, 32_000, 64_000];

let w: Workflow;
let isValid: boolean;
const payload = z.unknown().refine(() => isValid, 'unknown channel');

beforeEach(async () => {
  w = await Workflow.create();
  w.f.storage.share();
  isValid = false;
});
afterEach(() => w.f.close());

async function start(options: HandlerOptions = {}): Promise<void> {
  const handle = w.work('handler');
  w.f.registry.register('main', options.batch ? { handleBatch: () => [handle()] } : handle, { payload, ...options });
  w.id = (await w.f.queue.enqueue({ type: 'main' }, { validate: false })).id;
}

async function delaysUntilFinished(): Promise<number[]> {
  const delays: number[] = [];
  while ((await w.settled()).finishedAt === null) delays.push(await w.skipWait());
  return delays;
}

describe('A job whose stored payload is invalid', () => {
  const batch = { size: 1, waitMs: 0 };
  const variants = [{}, { maxAttempts: 1 }, { atMostOnce: true }, { batch }, { batch, atMostOnce: true }];

  it.each(variants)('is dead after about two minutes, and again after a retry (%j)', async (options) => {
    await start(options);
    expect(await delaysUntilFinished()).toEqual(DELAYS_MS);
    expect((await w.settled()).error).toMatchObject({ code: 'discarded', message: 'payload is invalid: unknown channel' });
    await w.f.queue.retry(w.id);
    expect(await delaysUntilFinished()).toEqual(DELAYS_MS);
    expect(w.ran).toEqual([]);
  });

  it.each([
    [[], []],
    [['service', 'remote-worker'], [2000]],
  ])('is delivered again on an unshared storage only if another worker uses it (%j)', async (processes, delays) => {
    w.f.storage.capabilities = { ...w.f.storage.capabilities, shared: false };
    for (const name of processes) await w.f.storage.changeRecord({ kind: 'process', name, text: '{}', ttlMs: 1000 });
    await start();
    expect(await delaysUntilFinished()).toEqual(delays);
    expect((await w.settled()).state).toBe('dead');
  });

  it.each(variants)('runs with all of its attempts once a schema accepts it (%j)', async (options) => {
    await start(options);
    await w.skipWait();
    expect((await w.settled()).log[0]).toContain('payload is invalid: unknown channel');
    isValid = true;
    expect(await w.finish()).toMatchObject({ state: 'done', attempts: 0, error: null });
    expect(w.ran).toEqual(['handler']);
    expect(w.f.warned).toEqual([expect.stringContaining('is delivered again in 2000 ms')]);
  });

  it('gets all deliveries after earlier waits and an earlier deploy, and its error explains the rule for schemas', async () => {
    isValid = true;
    await w.start(
      async (ctx) => {
        for (let i = 0; i < 20; i++) await ctx.sleep(`nap ${i}`, HOUR);
      },
      { payload },
    );
    for (let i = 0; i < 12; i++) {
      await w.settled();
      isValid = i !== 2 && i !== 11;
      await w.skipWait();
    }
    expect(await delaysUntilFinished()).toEqual(DELAYS_MS);
    expect((await w.settled()).error!.message).toMatch(/unknown channel.*must not depend on state/);
  });

  it('is not delayed beyond expireAfterMs', async () => {
    await start({ expireAfterMs: 10_000 });
    expect(await delaysUntilFinished()).toEqual([2000, 4000]);
  });

  it('can be cancelled while it waits', async () => {
    await start();
    await w.settled();
    await w.f.queue.cancel(w.id);
    expect(await w.finish()).toMatchObject({ state: 'cancelled', starts: 1 });
  });

  it('gets the same deliveries if the storage cannot save values', async () => {
    w.f.storage.capabilities = { ...w.f.storage.capabilities, steps: false };
    jest.spyOn(w.f.storage, 'saved').mockRejectedValue(new OrchdError('invalid_argument', 'steps are not supported'));
    await start();
    expect(await delaysUntilFinished()).toEqual(DELAYS_MS);
  });
});

describe('A payload schema', () => {
  async function runThree(schema: Schema): Promise<unknown[]> {
    const seen: unknown[] = [];
    w.f.registry.register('main', (job) => seen.push(job.payload), { payload: schema });
    const requests = [1, 2, 3].map((n) => ({ type: 'main', payload: { n } }));
    for (const { id } of await w.f.queue.enqueueMany(requests, { validate: false })) await w.f.inState(id, 'done');
    return seen;
  }

  it.each([
    ['an id', z.object({ key: z.string().default(() => randomUUID()) })],
    ['a timestamp', z.object({ at: z.date().default(() => new Date()) })],
    ['an id asynchronously', z.unknown().transform(async () => randomUUID())],
  ])('that generates %s causes one warning', async (_, schema) => {
    await runThree(schema);
    expect(w.f.warned).toEqual([expect.stringContaining('a different output each time')]);
  });

  it('that is stable runs one extra time, and keeps the order and the payloads of the jobs', async () => {
    const double = jest.fn((input: unknown) => Object.assign(input as object, { n: (input as { n: number }).n * 2 }));
    expect(await runThree(z.unknown().transform(double))).toEqual([{ n: 2 }, { n: 4 }, { n: 6 }]);
    expect(double).toHaveBeenCalledTimes(4);
    expect(w.f.warned).toEqual([]);
  });
});

it.each(['thread', 'process'] as const)('delays an invalid payload and reports an unstable schema in a %s', async (runIn) => {
  const f = await SandboxFixture.create({}, runIn);
  for (const name of ['this', 'other']) await f.storage.changeRecord({ kind: 'process', name, text: '{}' });
  try {
    const source = `const validate = (value) => (value === 'new' ? { value: Math.random() } : { issues: [{ message: 'too old' }] });
      export default { options: { payload: { '~standard': { validate } } }, handle: () => 1 };`;
    f.handler('main', source, { atMostOnce: true, maxAttempts: 1 });
    const id = await f.enqueue('main', { payload: 'old' });
    await f.inState(id, 'delayed');
    await f.queue.update(id, { payload: 'new', runAt: 0 });
    expect(await f.done(id)).toMatchObject({ attempts: 0 });
    expect(f.logged.filter((line) => line.includes('a different output each time'))).toHaveLength(1);
  } finally {
    await f.close();
  }
});
