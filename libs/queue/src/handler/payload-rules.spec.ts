import { afterEach, describe, expect, it } from '@jest/globals';
import { z } from 'zod';
import { createQueue, defineJob, type CreateQueueOptions, type Queue } from '../standalone/index.js';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { until } from '../worker-pool/pool.fixture.js';
import { SandboxFixture } from '../worker-pool/sandbox/sandbox.fixture.js';

const ignore = (): void => undefined;
const warnings: string[] = [];
const opened: { close(): Promise<void> }[] = [];
afterEach(async () => {
  await Promise.all(opened.splice(0).map((each) => each.close()));
  warnings.length = 0;
});

async function open(options: CreateQueueOptions = {}): Promise<Queue> {
  const storage = options.adapter ? {} : ({ storage: 'memory' } as const);
  const queue = await createQueue({ ...storage, log: { debug: ignore, warn: (text) => warnings.push(text), error: ignore }, ...options });
  opened.push(queue);
  return queue;
}

const groupRate = { jobs: 100, perMs: 1000 };
const bill = defineJob('bill', {
  group: (payload) => payload.customer,
  payload: z.object({ customer: z.string().toLowerCase().default('guest'), sum: z.number().optional() }),
  groupLimit: 2,
  groupRate,
});
const acme = { customer: 'ACME' };

async function keys(queue: Pick<Queue, 'list'>): Promise<unknown[]> {
  return (await queue.list({ type: 'bill' })).jobs.map(({ group }) => group?.key).sort();
}

describe('A group function', () => {
  it("gets the schema's output in a process without the handler, unless the request has a group", async () => {
    const queue = await open();
    const { id } = await queue.enqueue(bill.request(acme));
    expect((await queue.get(id))!.group).toEqual({ key: 'acme', limit: 2, rate: groupRate });
    await queue.enqueueMany([bill.request({}), bill.request(acme, { group: 'vip' })]);
    await queue.enqueue({ type: 'parent', children: [bill.request({ customer: 'nested' })] });
    await queue.enqueue(bill.request({ customer: 'unchecked' }), { validate: false });
    expect(await keys(queue)).toEqual(['acme', 'guest', 'nested', 'unchecked', 'vip']);
    expect(warnings).toEqual([]);
  });

  it('applies to plain requests, before middleware hides the payload, and does not affect repeats', async () => {
    const queue = await open({
      remoteHandlers: [bill],
      enqueueMiddleware: [(requests, _, next) => next(requests.map((each) => ({ ...each, payload: 'secret' })))],
    });
    const request = { type: 'bill', payload: acme, dedupeKey: 'once' };
    await queue.enqueue(request);
    expect(await queue.enqueue(bill.request(acme, { dedupeKey: 'once' }))).toMatchObject({ created: false });
    expect(await keys(queue)).toEqual(['acme']);
  });

  it('works with an asynchronous schema and without a schema', async () => {
    const queue = await open();
    const slow = defineJob('bill', { payload: z.string().transform(async (text) => `${text}!`), group: (key) => key, groupLimit: 1 });
    const plain = defineJob<{ at: Date }>('bill', { group: ({ at }) => at.slice(0, 4), groupLimit: 1 });
    await queue.enqueue(slow.request('a'));
    await queue.enqueueMany([slow.request('b'), plain.request({ at: new Date(0) })]);
    expect(await keys(queue)).toEqual(['1970', 'a!', 'b!']);
    // @ts-expect-error: the payload has no such field
    defineJob('typed', { payload: z.object({ to: z.string() }), group: (payload) => payload.too as string, groupLimit: 1 });
  });

  it('applies to ctx.children', async () => {
    const parent = defineJob('parent');
    const requests = [
      bill.request(acme),
      { type: 'other', defaults: {}, children: [bill.request({}), bill.request({}, { group: 'vip' })] },
    ];
    const queue = await open({ handlers: [parent.handler((_, ctx) => ctx.children('all', requests).then(ignore))] });
    await queue.enqueue(parent.request());
    await until(async () => (await keys(queue)).length > 0, 'the children');
    expect(await keys(queue)).toEqual(['acme', 'guest', 'vip']);
  });

  it.each(['thread', 'process'] as const)('applies to ctx.children in a %s', async (runIn) => {
    const f = await SandboxFixture.create({}, runIn);
    opened.push(f);
    const entry = new URL('../../dist/standalone/index.js', import.meta.url).href;
    const source = `import { defineJob } from '${entry}';
      const bill = defineJob('bill', { group: ({ customer }) => customer, groupLimit: 1 });
      export const handle = (job, ctx) => ctx.children('all', [bill.request({ customer: 'acme' })]);`;
    f.handler('parent', source);
    const id = await f.enqueue('parent');
    // The job is also delayed while its module is slow to load.
    await until(async () => (await f.storage.get(id))!.waitsFor === 'children', 'the parent to wait');
    expect(await keys(f.queue)).toEqual(['acme']);
  });

  it('applies to stored and declared schedules', async () => {
    const producer = await open();
    await producer.schedules.put('daily', { ...bill.request(acme), everyMs: 86_400_000 });
    expect((await producer.get((await producer.schedules.run('daily')).id))!.group).toEqual({ key: 'acme', limit: 2, rate: groupRate });

    const queue = await open({ handlers: [bill.handler(ignore, { schedules: { yearly: { cron: '0 0 1 1 *', payload: {} } } })] });
    await queue.schedules.put('plain', { type: 'bill', payload: acme, cron: '0 0 1 1 *' });
    await queue.schedules.run('plain');
    await until(async () => (await keys(queue)).length === 2, 'the declared job');
    expect(await keys(queue)).toEqual(['acme', 'guest']);
  });

  it('keeps an update from changing a derived group, and gives the copy of startOver the new one', async () => {
    const queue = await open({ remoteHandlers: [bill] });
    const [derived, explicit] = await queue.enqueueMany([bill.request(acme), bill.request(acme, { group: 'vip' })]);
    const payload = { customer: 'other' };
    await expect(queue.update(derived!.id, { payload })).rejects.toMatchObject({ code: 'invalid_argument', field: 'payload' });
    await queue.update(derived!.id, { payload: { ...acme, sum: 1 } });
    await queue.update(explicit!.id, { payload });
    for (const { id } of [derived!, explicit!]) {
      await queue.cancel(id);
      await queue.startOver(id, { payload });
    }
    expect(await keys(queue)).toEqual(['acme', 'other', 'vip', 'vip']);
  });

  it.each([
    [() => JSON.parse('{') as string, "group function of 'bill' failed: SyntaxError"],
    [() => undefined as never, 'returned undefined instead of a non-empty string'],
    [() => '', "returned ''"],
    [() => 7.5, 'returned 7.5'],
    [() => ({ secret: 1 }) as never, 'returned [Object]'],
  ])('that fails rejects the whole batch and a declared schedule (%#)', async (group, problem) => {
    const queue = await open();
    const broken = defineJob('bill', { group, groupLimit: 1 });
    const error = { code: 'invalid_argument', field: 'jobs[1].group', message: expect.stringContaining(problem) };
    await expect(queue.enqueueMany([bill.request(acme), broken.request()])).rejects.toMatchObject(error);
    expect(await keys(queue)).toEqual([]);
    expect(() => broken.handler(ignore, { schedules: { daily: { everyMs: 1000 } } })).toThrow('schedules.daily.group');
  });

  it('must be a function, and requires groupLimit', () => {
    expect(() => defineJob('a', { group: 'acme' as never, groupLimit: 1 })).toThrow("group: of 'a' must be a function");
    expect(() => defineJob('a', { group: () => 'acme' })).toThrow("group: of 'a' requires groupLimit");
  });
});

describe('A job without a group', () => {
  it.each([{ groupLimit: 1 }, { groupRate }])('causes one warning in a process that enqueues and runs it (%j)', async (options) => {
    const sum = defineJob('sum', options);
    const queue = await open({ handlers: [sum.handler(ignore)] });
    for (let i = 0; i < 3; i++) await queue.enqueueAndWait(sum.request());
    expect(warnings).toEqual([expect.stringContaining(`has no group, so ${Object.keys(options)[0]} does not apply`)]);
  });

  it('causes a warning in a producer, unless middleware adds the group', async () => {
    const sum = defineJob('sum', { groupLimit: 1 });
    const tenant = await open({ enqueueMiddleware: [(requests, _, next) => next(requests.map((each) => ({ ...each, group: 'acme' })))] });
    await tenant.enqueue(sum.request());
    expect(warnings).toEqual([]);
    await (await open()).enqueue(sum.request());
    expect(warnings).toHaveLength(1);
  });

  it('causes a warning in the worker if its producer does not know the handler', async () => {
    const adapter = new MemoryStorageAdapter();
    const queue = await open({ adapter, handlers: [bill.handler(ignore)] });
    const [stored] = await adapter.enqueue([{ queue: 'default', type: 'bill', payload: '{}' }]);
    await queue.result(stored!.id);
    expect(warnings).toEqual([expect.stringContaining('groupLimit and groupRate do not apply')]);
  });
});
