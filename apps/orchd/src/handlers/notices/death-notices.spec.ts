import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { NOTICE } from '@orchd/api/display';
import { DiscardJob, HandlerRegistry, type Job, type JobContext } from '@orchd/queue';
import { createQueue, type Queue } from '@orchd/queue/standalone';
import { RemoteWorkers } from '@orchd/queue/internal';
import { LIMITS, OrchdError } from '@orchd/storage';
import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { DeathNotices } from './death-notices.js';
import { noticeText } from './notice-text.js';

const NOTICE_QUEUE = 'orchd-notices';
const [error, warn] = [jest.fn(), jest.fn()];
let chat: Server;
let queue: Queue;
let notices: DeathNotices;
let remote: RemoteWorkers;
let posted: unknown[];
let answer: (response: ServerResponse) => unknown;

beforeEach(async () => {
  [posted, answer] = [[], (response) => response.end()];
  chat = createServer((request, response) => void json(request).then((body) => posted.push(body) && answer(response)));
  await once(chat.listen(0, '127.0.0.1'), 'listening');
  const fail = ({ payload }: Job) => new DiscardJob(String(payload));
  const log = { debug: () => undefined, warn, error };
  const http = ({ payload }: Job) => new DiscardJob(`redirected to /${(payload as { headers: { tenant: string } }).headers.tenant}`);
  const handlers = {
    mail: fail,
    sms: fail,
    http,
    healthy: () => 'ran',
    busy: (_: Job, { shutdown }: JobContext) => once(shutdown, 'abort'),
  };
  queue = await createQueue({ storage: 'memory', log, handlers, queues: { default: { workers: 1, maxActive: 1 } } });
  const { storage } = queue.internals;
  const notifyUrl = new URL(`http://127.0.0.1:${(chat.address() as AddressInfo).port}/s3cret`);
  const queues = [{ name: 'default', workers: null }];
  notices = new DeathNotices(storage, queue, queue.registry, { notifyUrl, queues, leaseMs: 30_000, shutdownGraceMs: 0, role: 'all' });
  remote = new RemoteWorkers(storage, queue.registry, queue, queue.workerPool, { log });
  notices.start(remote.deliveries);
});
afterEach(async () => {
  await stop();
  await remote.stop();
  await queue.close();
  jest.restoreAllMocks();
  await once(chat.close(), 'close');
  expect(error).not.toHaveBeenCalled();
});

function stop(): Promise<void> {
  notices.onModuleDestroy();
  return notices.beforeApplicationShutdown();
}

const next = (event: 'done' | 'failed' | 'dead') => new Promise<Job>((resolve) => queue.on(event, resolve, { type: NOTICE }));

/** Reports a death, and resolves with the notices that exist afterwards. */
async function die(id: string, type: string, time: string): Promise<string[]> {
  const { events } = queue.registry;
  await queue.enqueue({ id, type, payload: { id }, delayMs: 3_600_000 });
  events.emit(['dead'], null, (await queue.internals.storage.get(id))!, { finishedAt: Date.parse(time) });
  while (!events.isIdle) await new Promise(setImmediate);
  return (await queue.list({ type: NOTICE })).jobs.map(({ payload }) => (payload as Job).id);
}

it.each([
  ['it bounced\nada@example.org', 'it bounced'],
  ['the response was 422: no customer ada@example.org', 'the response was 422'],
])('posts only the start of the error %j, even if the job is removed', async (payload, start) => {
  const notice = next('done');
  await queue.enqueue({ id: 'a', type: 'mail', payload, removeOnDead: true });
  expect(await notice).toMatchObject({ queue: NOTICE_QUEUE, result: { status: 200 } });
  expect(posted).toEqual([{ text: `orchd: the job a (mail) is dead: ${start}` }]);
});

it.each([
  ['curl -H "Authorization: Bearer t0ps3cret" example.org', 'curl -H "Authorization: [secret]" example.org'],
  ['git clone https://t0ps3cret@example.org/repo', 'git clone https://[secret]@example.org/repo'],
  ['GET /run?pass=t0ps3cret', 'GET /run?pass=[secret]'],
])('masks %s in the notice, the chat and the log output', async (payload, masked) => {
  const notice = next('done');
  await queue.enqueue({ type: 'mail', payload });
  expect((await notice).payload).toMatchObject({ error: masked });
  expect(warn).toHaveBeenCalledWith(expect.stringContaining(masked));
  expect(JSON.stringify([posted, warn.mock.calls])).not.toContain('t0ps3cret');
});

it('does not list its worker as a process', async () => {
  const notice = next('done');
  await queue.enqueue({ type: 'mail' });
  await notice;
  // Workers are listed periodically, so the one that settles later shows that the list is up to date.
  queue.registry.remoteTypes.add(['resize']);
  await queue.enqueue({ type: 'resize', queue: 'other' });
  const [job] = await queue.internals.storage.claim({ queue: 'other', limit: 1, owner: 'later', leaseMs: 30_000, waitMs: 0 });
  await remote.deliveries.ack(job!);
  const listed = async () => (await queue.fleet.processes()).filter(({ pid }) => pid === null).map(({ id }) => id);
  while (!(await listed()).includes('later')) await sleep(20);
  expect(await listed()).toEqual(['later']);
});

it('masks a header of an http job that its error repeats', async () => {
  const notice = next('done');
  await queue.enqueue({ type: 'http', payload: { headers: { tenant: 't0ps3cret' } } });
  expect((await notice).payload).toMatchObject({ error: 'redirected to /[secret]' });
});

it('posts and masks a notice that 2.0.0 has stored in the first queue', async () => {
  const notice = next('done');
  await queue.enqueue({ type: NOTICE, queue: 'default', priority: 9, payload: { id: 'a', type: 'mail', error: 'Bearer t0ps3cret' } });
  await notice;
  expect(posted).toEqual([{ text: 'orchd: the job a (mail) is dead: `Bearer ［secret］`' }]);
});

it('does not search the first queue for notices, which would scan its whole backlog on Redis', async () => {
  const claim = jest.spyOn(queue.internals.storage, 'claim');
  for (const type of ['mail', 'sms']) await Promise.all([next('done'), queue.enqueue({ type })]);
  const searched = claim.mock.calls.filter(([{ types }]) => types?.join() === NOTICE).map(([request]) => request.queue);
  expect(new Set(searched)).toEqual(new Set([NOTICE_QUEUE]));
});

it('posts and retries a notice of 2.0.0 in a service without workers', async () => {
  await stop();
  answer = (response) => response.writeHead(posted.length === 1 ? 500 : 200).end();
  const backoff = { baseMs: 1, capMs: 1 };
  const { id } = await queue.enqueue({ type: NOTICE, queue: 'remote', backoff, payload: { id: 'a', type: 'mail', error: 'no' } });
  const notifyUrl = new URL(`http://127.0.0.1:${(chat.address() as AddressInfo).port}/`);
  const settings = { notifyUrl, queues: [{ name: 'remote', workers: null }], leaseMs: 30_000, shutdownGraceMs: 0, role: 'api' as const };
  notices = new DeathNotices(queue.internals.storage, queue, new HandlerRegistry(), settings);
  notices.start(remote.deliveries);
  expect(await queue.waitFor(id)).toMatchObject({ state: 'done', attempts: 1 });
});

it('runs other jobs while the chat is silent, and releases the notice at a shutdown', async () => {
  const isPosted = new Promise((resolve) => (answer = resolve));
  for (const type of ['mail', 'sms']) await queue.enqueue({ type });
  await isPosted;
  expect(await queue.enqueueAndWait({ type: 'healthy' })).toBe('ran');
  expect(await queue.unserved()).toEqual([]);
  await stop();
  const released = { state: 'ready', attempts: 0 };
  expect((await queue.list({ type: NOTICE })).jobs).toMatchObject([released, released]);
});

it('posts while every worker is busy and their queue is paused', async () => {
  const isBusy = new Promise((resolve) => queue.on('started', resolve));
  await queue.enqueue({ type: 'busy' });
  await isBusy;
  await queue.pause('default');
  const notice = next('done');
  await die('a', 'mail', '2030-01-01T01:00Z');
  await notice;
  expect(posted).toHaveLength(1);
});

it('outlasts a storage that rejects the notice, its claim and its ack', async () => {
  const { storage } = queue.internals;
  await queue.enqueue({ id: 'a', type: 'mail', delayMs: 3_600_000 });
  jest.spyOn(queue, 'enqueue').mockRejectedValueOnce(new OrchdError('storage_full', 'full'));
  jest.spyOn(storage, 'claim').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
  jest.spyOn(remote.deliveries, 'ack').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
  const notice = next('done');
  await queue.runNow('a');
  expect(await notice).toMatchObject({ starts: 1 });
  expect(posted).toHaveLength(1);
});

it.each(['billing', 'b'.repeat(64)])('stores the notices of the first queue %s apart from those of other services', async (name) => {
  const other = await createQueue({
    storage: 'memory',
    log: { debug: jest.fn(), warn, error },
    handlers: { bill: () => new DiscardJob('no') },
  });
  const settings = {
    notifyUrl: new URL('http://127.0.0.1/'),
    queues: [{ name, workers: null }],
    leaseMs: 30_000,
    shutdownGraceMs: 0,
    role: 'all' as const,
  };
  new DeathNotices(other.internals.storage, other, other.registry, settings);
  await other.enqueue({ type: 'bill' });
  await other.untilEmpty({ queue: 'default' });
  const { jobs } = await other.list({ type: NOTICE }).finally(() => other.close());
  expect(jobs).toMatchObject([{ queue: `orchd-notices-${name}`.slice(0, 64) }]);
});

it('does not leave notices ready while a busy chat holds them, which would look like a backlog', async () => {
  answer = (response) => response.writeHead(429, { 'retry-after': '600' }).end();
  const failed = next('failed');
  await queue.enqueue({ type: 'mail' });
  await failed;
  await queue.enqueue({ type: 'sms' });
  const held = async () => (await queue.list({ type: NOTICE, state: 'delayed' })).jobs;
  while ((await held()).length < 2) await sleep(5);
  expect(await held()).toMatchObject([{ attempts: 1 }, { attempts: 0 }]);
  expect(posted).toHaveLength(1);
});

it('posts no notice before the time that a busy chat has asked for', async () => {
  const times: number[] = [];
  answer = (response) => (times.push(performance.now()) === 1 ? response.writeHead(429, { 'retry-after': '2' }) : response).end();
  const [failed, done] = [next('failed'), next('done')];
  for (const type of ['mail', 'sms']) await queue.enqueue({ type });
  const { runAt, startedAt } = await failed;
  expect(runAt - startedAt!).toBeGreaterThanOrEqual(2000);
  await done;
  expect(times[1]! - times[0]!).toBeGreaterThan(1900);
});

it('posts nothing for a payload that is not a notice', async () => {
  const notice = next('failed');
  await queue.enqueue({ type: NOTICE, queue: NOTICE_QUEUE, payload: '[encrypted]' });
  expect([(await notice).error!.message, posted]).toEqual([expect.stringContaining('not a notice'), []]);
});

it('enqueues one notice an hour for each schedule and each type, and none for a notice', async () => {
  const run = (name: string, minute: number) => `schedule:${name}:2030-01-01T01:0${minute}:00.000Z`;
  for (const id of ['a', 'b', run('mail', 1), run('mail', 2), run('close', 1)]) await die(id, 'mail', '2030-01-01T01:59Z');
  await die('c', 'sms', '2030-01-01T01:00Z');
  await die('d', NOTICE, '2030-01-01T01:00Z');
  await queue.delete('d');
  expect(await die('e', 'mail', '2030-01-01T02:00Z')).toEqual(['a', run('mail', 1), run('close', 1), 'c', 'e']);
});

it.each<[string, typeof answer]>([
  ['the response of --notify-url was 404', (response) => response.writeHead(404).end('no /s3cret')],
  ['the request to --notify-url failed: ECONNRESET', (response) => response.destroy()],
  [
    'the request to --notify-url failed: it was redirected, blocked or not answered',
    (response) => response.writeHead(302, { location: '/' }).end(),
  ],
])('retries a notice for a day after: %s', async (message, respond) => {
  answer = respond;
  const notice = next('failed');
  await queue.enqueue({ type: 'mail' });
  const { state, error, maxAttempts, backoff } = await notice;
  const delays = Array.from({ length: maxAttempts - 1 }, (_, i) => Math.min(backoff.capMs, backoff.baseMs * 2 ** i));
  expect([state, error!.message, Math.round(delays.reduce((sum, ms) => sum + ms) / 3_600_000)]).toEqual(['delayed', message, 24]);
});

it.each([
  ['<!channel> <users/all> @everyone', '`＜!channel＞ ＜users/all＞ ＠everyone`'],
  ['`[click](http://example.org)', '`｀［click］(http://example.org)`'],
  ['*no_such* &#64;all', '`*no_such* &#64;all`'],
])('keeps %s from being interpreted', (text, shown) => {
  expect(noticeText({ id: text, type: 'http', error: text })).toBe(`orchd: the job ${shown} (http) is dead: ${shown}`);
});

it.each([
  ['request to https://chat.example.org/bot1:t0ps3cret/send failed', 'request to https://chat.example.org/… failed'],
  ['GET http://example.org:8080/hooks/t0ps3cret?a=1', 'GET http://example.org:8080/…'],
  ['cannot open file:///srv/report.csv', 'cannot open file:///srv/report.csv'],
])('posts %s without the path of a web address, which can be a secret', (error, shown) => {
  expect(noticeText({ id: 'a', type: 'mail', error })).toBe(`orchd: the job a (mail) is dead: \`${shown}\``);
});

it.each(['{"a":"b"}', '\u0007', '😀'])("shortens a long error of %j to fit into Discord's 2,000 characters", (part) => {
  const text = noticeText({ id: '_'.repeat(LIMITS.key), type: '_'.repeat(LIMITS.key), error: `_${part.repeat(2000)}` });
  expect(text.length).toBeLessThanOrEqual(2000);
  expect([text.slice(-4), text.isWellFormed()]).toEqual(['...`', true]);
});
