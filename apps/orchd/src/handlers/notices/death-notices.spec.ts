import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { DiscardJob, type Job } from '@orchd/queue';
import { createQueue, type Queue } from '@orchd/queue/standalone';
import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { NOTICE, postDeathNotices } from './death-notices.js';
import { noticeText } from './notice-text.js';

const error = jest.fn();
let chat: Server;
let queue: Queue;
let posted: unknown[];
let answer: (response: ServerResponse) => unknown;

beforeEach(async () => {
  [posted, answer] = [[], (response) => response.end()];
  chat = createServer((request, response) => void json(request).then((body) => posted.push(body) && answer(response)));
  await once(chat.listen(0, '127.0.0.1'), 'listening');
  const fail = ({ payload }: Job) => new DiscardJob(String(payload));
  const log = { debug: () => undefined, warn: () => undefined, error };
  queue = await createQueue({ storage: 'memory', log, handlers: { mail: fail, sms: fail } });
  postDeathNotices(queue, queue.registry, new URL(`http://127.0.0.1:${(chat.address() as AddressInfo).port}/s3cret`), 'default');
});
afterEach(async () => {
  await queue.close();
  await once(chat.close(), 'close');
  expect(error).not.toHaveBeenCalled();
});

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
  expect(await notice).toMatchObject({ priority: 9, result: { status: 200 } });
  expect(posted).toEqual([{ text: `orchd: the job a (mail) is dead: ${start}` }]);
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
