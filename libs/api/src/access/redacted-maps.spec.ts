import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { createQueue, type WorkflowContext } from '@orchd/queue/standalone';
import { createStorage } from '@orchd/storage';
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import { StorageStream } from '../stream/storage-stream.js';

const SECRET = 'hunter2';
const REDACT = ['settings.password', 'users.*.email', 'teams.*.*.email', 'pins.7'];
const map = (...items: unknown[]) => new Map(Array.from({ length: items.length / 2 }, (_, i) => [items[2 * i], items[2 * i + 1]]));
const user = { email: SECRET, name: 'visible' };

/** Each value has a secret, and the word `visible` next to it. */
const VALUES = {
  'a Map with string keys': { settings: map('password', SECRET, 'theme', 'visible') },
  'a Map with a number as another key': { settings: map('Password', SECRET, 1, 'visible') },
  'a Map whose keys an object would reorder': { settings: map('password', SECRET, '2', 'visible') },
  'a Map with an undefined value': { settings: map('password', SECRET, 'theme', 'visible', 'font', undefined) },
  'a Map at the root': map('settings', map('password', Buffer.from(SECRET), 1n, 'visible'), 0, 0),
  'Maps in a Set': { settings: new Set([map('password', SECRET, 1, 'visible')]) },
  'a Map of users by id': { users: map(7, user, 8n, user, new Date(0), user) },
  'a Map with users as keys': { users: map(user, user) },
  'a Set of users': { users: new Set([user]) },
  'two levels of wildcards': { teams: map(1, { ada: user }, {}, { ada: user }, 3, map(7, user)) },
  'a Map whose secret has an integer as its key': { pins: map(7, SECRET, 8, 'visible') },
};

let api: TestApi;

beforeAll(async () => {
  api = await startApi({ tokens: [...TOKENS, 'a-token-with-every-scope'], redact: REDACT });
  const stream = api.app.get(StorageStream);
  (api.app.getHttpServer() as Server).on('upgrade', (request, socket: Socket, head) => stream.accept(request, socket, head));
  const handle = async ({ payload }: { payload: unknown }, ctx: WorkflowContext): Promise<void> => {
    const value = VALUES[payload as keyof typeof VALUES];
    // A name that is not ASCII is stored in the value's first line.
    for (const name of ['load', 'größe']) await ctx.step(name, () => value);
    await ctx.save(value);
    await ctx.sleep('keep', 3_600_000);
  };
  await using queue = await createQueue({ ...remote('a-token-with-every-scope'), handlers: { save: handle } });
  for (const [i, payload] of Object.keys(VALUES).entries()) {
    await queue.enqueue({ id: `job-${i}`, type: 'save', payload });
    while ((await queue.get(`job-${i}`))!.state !== 'delayed') await setTimeout(5);
  }
});
afterAll(async () => {
  await api.app.get(StorageStream).close();
  await api.app.close();
});

function remote(remoteToken: string) {
  return { storage: 'remote', remoteUrl: api.url, remoteToken } as const;
}

it.each(Object.keys(VALUES).map((name, i) => [name, `job-${i}`]))('masks the secret in %s, over HTTP and on the stream', async (_, id) => {
  const reader = await createStorage(remote('the-secret-for-read'));
  await reader.open();
  const answers = [
    JSON.stringify(await reader.saved(id, { of: 'steps' }).finally(() => reader.close())),
    (await api.call('GET', `/jobs/${id}/saved?of=steps`, as('read'))).text,
    (await api.call('GET', `/jobs/${id}/timeline`, as('read'))).text,
  ];
  for (const answer of answers) {
    expect(answer).not.toMatch(new RegExp(`${SECRET}|${Buffer.from(SECRET).join()}`));
    expect(answer).toMatch(/(\[redacted].*?visible.*?){3}/);
  }
});
