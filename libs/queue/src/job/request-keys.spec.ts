import { afterEach, describe, expect, it } from '@jest/globals';
import { declaredSchedules } from '../schedule/declared-scheduler.js';
import { createQueue, defineJob, type CreateQueueOptions, type Queue, type RequestKey } from '../standalone/index.js';

const bill = defineJob<{ tenant: number }>('bill', { group: ({ tenant }) => tenant, groupLimit: 1 });
const acme = { tenant: 42 };
let queue: Queue;
afterEach(() => queue.close());

async function open(options: CreateQueueOptions = {}): Promise<void> {
  queue = await createQueue({ storage: 'memory', ...options });
}

async function groupKeys(): Promise<unknown[]> {
  return (await queue.list({ type: 'bill' })).jobs.map(({ group }) => group?.key);
}

describe.each<[RequestKey, string]>([
  [42, '42'],
  [0, '0'],
  [2n ** 63n, '9223372036854775808'],
])('the key %p', (key, digits) => {
  it('is the same group as its digits, also when a request is repeated', async () => {
    await open();
    for (const [id, form] of Object.entries({ short: (group: RequestKey) => group, long: (key: RequestKey) => ({ key, limit: 1 }) })) {
      const request = (key: RequestKey) => ({ type: 'parent', id, children: [bill.request(acme, { group: form(key) })] });
      expect((await queue.enqueue(request(key))).created).toBe(true);
      expect((await queue.enqueue(request(digits))).created).toBe(false);
    }
    expect(await groupKeys()).toEqual([digits, digits]);
    expect((await queue.groups('default', { key })).groups).toMatchObject([{ key: digits, waiting: 1, slots: 1 }]);
  });

  it('selects, pauses, resumes and overrides that group', async () => {
    await open();
    await queue.pauseGroup('default', key);
    await queue.enqueueMany([bill.request(acme, { group: digits }), bill.request(acme, { group: digits }), bill.request({ tenant: 1 })]);
    const states = async () => (await queue.list({ group: key })).jobs.map(({ state }) => state).sort();
    expect(await states()).toEqual(['delayed', 'delayed']);
    expect((await queue.search({ group: key })).jobs).toHaveLength(2);
    await queue.resumeGroup('default', key);
    expect(await states()).toEqual(['delayed', 'ready']);
    await queue.overrideGroup('default', key, { limit: 2 });
    expect(await states()).toEqual(['ready', 'ready']);
  });

  it('is the same unique key and debounce key as its digits', async () => {
    await open();
    const { id } = await queue.enqueue({ type: 'export', unique: { key } });
    expect((await queue.enqueue({ type: 'export', unique: { key: digits } })).id).toBe(id);
    expect((await queue.getByKey('export', key))?.id).toBe(id);
    expect((await queue.list({ uniqueKey: key })).jobs).toMatchObject([{ id }]);
    await queue.enqueue({ type: 'index', debounce: { key, ms: 60_000 } });
    expect((await queue.enqueue({ type: 'index', debounce: { key: digits, ms: 60_000 } })).created).toBe(false);
  });

  it('reaches middleware as a string, and works in ctx.children', async () => {
    const seen: unknown[] = [];
    const parent = defineJob('parent').handler(async (_, ctx) => {
      await ctx.children('bills', [bill.request(acme, { group: key, children: [bill.request(acme, { group: key })] })]);
    });
    await open({
      handlers: [parent, bill.handler(() => undefined)],
      enqueueMiddleware: [(requests, _, next) => next(requests.filter(({ group }) => seen.push(group)))],
    });
    await queue.enqueueAndWait({ type: 'parent', group: { key, limit: 5 } });
    expect(seen).toEqual([{ key: digits, limit: 5 }, digits, digits]);
    expect(await groupKeys()).toEqual([digits, digits]);
  });

  it('is a string in a stored or a declared schedule, which a process of 2.1.0 may read', async () => {
    await open();
    const put = (group: RequestKey) => queue.schedules.put('monthly', { ...bill.request(acme, { group }), cron: '0 3 1 * *' });
    const { group, version } = await put(key);
    expect(group).toEqual({ key: digits, limit: 1 });
    expect((await put(digits)).version).toBe(version);
    expect(declaredSchedules('bill', { schedules: { hourly: { everyMs: 3_600_000, group: key } } })[0]![1].group).toBe(digits);
  });
});

it('takes an integer from a group function', async () => {
  await open();
  await queue.enqueue(bill.request(acme));
  expect(await groupKeys()).toEqual(['42']);
});

it.each([NaN, Infinity, 1.5, 2 ** 53, ''])('rejects the key %p', async (key) => {
  await open();
  const calls = {
    'jobs[0].group': () => queue.enqueueMany([bill.request(acme, { group: key })]),
    'group.key': () => queue.schedules.put('hourly', { type: 'bill', everyMs: 3_600_000, group: { key, limit: 1 } }),
    'unique.key': () => queue.enqueue({ type: 'export', unique: { key } }),
    key: () => queue.pauseGroup('default', key),
  };
  for (const [field, call] of Object.entries(calls))
    await expect(call()).rejects.toMatchObject({ field, message: expect.stringContaining('a non-empty string or a safe integer') });
});
