import { afterEach, beforeEach, expect, it } from '@jest/globals';
import type { Job, ScheduleRequest } from '@orchd/queue';
import { createQueue, type Queue } from '@orchd/queue/standalone';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { httpHandler } from './http-handler.fixture.js';

const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

let server: Server;
let queue: Queue;
let url: string;
let requests: number;
/** This runs while the first request is in flight. That request then fails, and later ones succeed. */
let meanwhile: () => Promise<unknown>;

beforeEach(async () => {
  requests = 0;
  server = createServer((_, response) => {
    if (++requests > 1) response.end();
    else void meanwhile().then(() => response.writeHead(500).end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  url = `http://127.0.0.1:${port}/`;
  const handlers = { http: httpHandler(() => queue, [{ host: '127.0.0.1', port }]), other: () => undefined };
  queue = await createQueue({ storage: 'memory', log, retryBaseMs: 0, handlers });
});

afterEach(async () => {
  await queue.close();
  await once(server.close(), 'close');
});

const put = (changes: Partial<ScheduleRequest> = {}) =>
  queue.schedules.put('shop:sync', { type: 'http', payload: { url }, everyMs: 86_400_000, overlap: 'skip', ...changes });
const pause = () => queue.schedules.pause('shop:sync');

/** Resolves with the id of a run that is due now. */
async function startRun(during: typeof meanwhile, changes: Partial<ScheduleRequest> = {}): Promise<string> {
  meanwhile = during;
  const startAt = Date.now();
  const sent = once(server, 'request');
  await put({ startAt, ...changes });
  await sent;
  return `schedule:shop:sync:${new Date(startAt).toISOString()}`;
}

async function snoozed(id: string, releases: number): Promise<Job> {
  for (; ; await setTimeout(5)) {
    const job = (await queue.get(id))!;
    if (job.releases === releases || job.finishedAt !== null) return job;
  }
}

it.each([
  ['was deleted', () => queue.schedules.delete('shop:sync')],
  ['has another URL', () => put({ payload: { url: `${url}corrected` } })],
  ['has another URL', () => put({ payload: { url: 'https://other.example.org/[secret]' } })],
  ['has another URL', () => put({ type: 'other', payload: null })],
])('makes a run dead if its schedule %s, and sends it again after a retry (%#)', async (reason, change) => {
  const id = await startRun(change);
  expect(await queue.waitFor(id)).toMatchObject({ error: { code: 'discarded', message: expect.stringContaining(reason) } });
  expect(requests).toBe(1);
  await queue.retry(id);
  expect(await queue.waitFor(id)).toMatchObject({ state: 'done' });
});

it('repeats a request if the visible start of a masked URL is unchanged', async () => {
  const id = await startRun(() => put({ payload: { url: `${url}[secret]` } }), { payload: { url: `${url}hook` } });
  expect(await queue.waitFor(id)).toMatchObject({ state: 'done' });
});

it('holds a run without using an attempt until its schedule is resumed, and logs the reason once', async () => {
  const id = await startRun(pause);
  await snoozed(id, 1);
  await queue.runNow(id);
  expect(await snoozed(id, 2)).toMatchObject({ state: 'delayed', attempts: 1, log: [expect.stringContaining('paused')] });
  expect(requests).toBe(1);
  await queue.schedules.resume('shop:sync');
  await queue.runNow(id);
  expect(await queue.waitFor(id)).toMatchObject({ state: 'done' });
});

it('lets a wait for an empty queue finish while a run is held', async () => {
  const id = await startRun(pause);
  await snoozed(id, 1);
  await queue.runNow(id);
  await snoozed(id, 2);
  await expect(queue.untilEmpty({ timeoutMs: 20_000 })).resolves.toBeUndefined();
});

it.each([
  ['an extra run', undefined, () => queue.schedules.run('shop:sync')],
  ['another job', { key: 'shop', limit: 1 }, () => queue.enqueue({ type: 'other', group: { key: 'shop', limit: 1 } })],
])('does not keep %s waiting for the slot of a held run', async (_, group, enqueue) => {
  const id = await startRun(pause, { group });
  await snoozed(id, 1);
  const waiting = await enqueue();
  await queue.runNow(id);
  expect(await queue.waitFor(waiting.id)).toMatchObject({ state: 'done' });
});

it.each([
  ['has another header', () => put({ payload: { url, headers: { 'x-shop': 'new' } } }), {}],
  ['has reached maxRuns', () => Promise.resolve(), { maxRuns: 1 }],
])('retries a run whose schedule %s', async (_, change, options) => {
  expect(await queue.waitFor(await startRun(change, options))).toMatchObject({ state: 'done', starts: 2 });
});

it('retries an extra run of a paused schedule', async () => {
  meanwhile = pause;
  await put();
  expect(await queue.waitFor((await queue.schedules.run('shop:sync')).id)).toMatchObject({ state: 'done', starts: 2 });
});
