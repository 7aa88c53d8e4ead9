import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { QueueService } from '../queue.service.js';
import type { JobSearch } from './job-search.js';

let storage: MemoryStorageAdapter;
let queue: QueueService;

beforeEach(async () => {
  storage = new MemoryStorageAdapter();
  await storage.open();
  queue = new QueueService(storage, new HandlerRegistry());
});
afterEach(() => storage.close());

const add = (count: number, payload: unknown) => queue.enqueueMany(Array.from({ length: count }, () => ({ type: 't', payload })));
const found = async (search: JobSearch) => (await queue.search(search)).jobs;
const INVALID = { code: 'invalid_argument', message: expect.stringContaining('payload') };

describe('a search by payload', () => {
  it.each<[string, unknown, number]>([
    ['inv-8', { rows: [{ ref: 'INV-815' }] }, 1],
    ['STRASSE', 'Hauptstraße', 1],
    ['caf\u00e9', 'Cafe\u0301', 1],
    ['"a"', { title: 'plan "a"' }, 1],
    ['8.50', [8.5], 1],
    ['815', [1815], 0],
    ['userid:8.0', { userId: [[8]] }, 1],
    ['a:b:c:d', { 'a:b': 'c:d' }, 1],
    ['paid:true', { paid: true }, 1],
    [' ada\n', { user: 'ada' }, 1],
    ['user : Ada L', { user: 'ada l' }, 1],
    ['"user": "ada",', { user: 'ada' }, 1],
    ['title:"a"', { title: '"a"' }, 1],
    ['  "order": 4711,', { order: 4711 }, 1],
    ['  "order": 4711,', { order: 47110 }, 0],
    ['"express": true,', { express: true }, 1],
    ['4711,', [4711], 1],
    ['{"order":4711}', { order: 4711 }, 1],
    ["{ to: 'ada@example.org' },", { to: 'ada@example.org' }, 1],
    ['{"order":4711,', { order: 4711 }, 1],
    [String.raw`{\"to\":\"ada\"}`, { to: 'ada' }, 1],
    [String.raw`"size": "24\" wide",`, { size: '24" wide' }, 1],
    ['"ada@example.org"', { to: 'ada@example.org' }, 1],
    ["'ada',", ['ada'], 1],
    ['"ada"', ['nevada'], 0],
    ['note:a,', { note: 'a,' }, 1],
    ['{urgent}', 'urgent', 0],
    [',', [0], 0],
    ['user:ad', { user: 'ada' }, 0],
    ['user:8', { user: { id: 8 } }, 0],
    ['user:', { user: 0 }, 0],
    ['user', { user: 8 }, 0],
    ['a…a', 'ada', 0],
    ['Ted', { name: '[redacted]' }, 0],
  ])('for %s in %j has %i matches', async (text, payload, count) => {
    await add(1, payload);
    expect(await found({ payload: text })).toHaveLength(count);
  });

  it('rejects a text that is blank, too long or not a string', async () => {
    for (const payload of ['', ' ', 'x'.repeat(501), 8, null]) await expect(found({ payload } as JobSearch)).rejects.toMatchObject(INVALID);
  });

  it('applies to direct lookups, while `text` ignores payloads', async () => {
    await queue.enqueue({ id: 'x', type: 't', payload: 'ada' });
    expect((await queue.search({ text: 'x', payload: 'ada' })).exact).toHaveLength(1);
    expect((await queue.search({ text: 'x', payload: 'bob' })).exact).toEqual([]);
    expect(await found({ text: 'ada' })).toEqual([]);
  });

  it.each([
    [300, 10, [4, 8, 16, 32, 64, 128, 128]],
    [9, 300_000, [4, 2, 2, 2]],
  ])('reads %i payloads of %i bytes once, in pages of %j', async (count, bytes, sizes) => {
    await add(count, 'x'.repeat(bytes) + 'end');
    const list = jest.spyOn(storage, 'list');
    const get = jest.spyOn(storage, 'get');
    expect(await found({ payload: 'end', limit: 1000 })).toHaveLength(count);
    expect(list.mock.calls.map(([query]) => query?.limit)).toEqual(sizes);
    expect(get).not.toHaveBeenCalled();
  });

  it('yields to the event loop within a page of large payloads', async () => {
    await add(3, 'x'.repeat(600_000));
    const events: string[] = [];
    const maskPayload = (): void => {
      if (events.length === 0) setImmediate(() => events.push('turn'));
      events.push('job');
    };
    await found({ payload: 'y', maskPayload });
    expect(events).toEqual(['job', 'job', 'turn', 'job']);
  });

  it('is rejected by bulk actions', async () => {
    const filter = { type: 't', payload: 'ada' };
    await expect(queue.bulk('retry', filter)).rejects.toMatchObject(INVALID);
    await expect(queue.purge(filter)).rejects.toMatchObject(INVALID);
  });
});
