import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { createQueue, type Queue, type WorkflowContext } from '@orchd/queue/standalone';
import { createStorage, StorageAdapter } from '@orchd/storage';
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { as, ROUTES, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import { NOTICE } from '../display/index.js';
import type { BulkStepDto, JobPageDto, SavedPageDto } from '../jobs/job.dto.js';
import type { ErrorGroupDto, ErrorsDto } from '../monitoring/stats.dto.js';
import { StorageStream } from '../stream/storage-stream.js';

const HOOK = 'https://chat.example.org/hooks/planted-path';
const TEXT = `Command failed: curl -H 'Authorization: Bearer planted-1' PGPASSWORD=planted-2 ${HOOK}`;
const MASKED = "Command failed: curl -H 'Authorization: [secret]' PGPASSWORD=[secret] https://chat.example.org/[secret]";
const meta = { api_key: 'planted-meta', order: '4711' };
const LOGIN = {
  access_token: 'planted-token',
  headers: new Map([['cookie', 'planted-map']]),
  pairs: new Map<unknown, unknown>([
    ['password', 'planted-pair'],
    [1, 2n],
  ]),
  at: new Date(0),
};
const ADMIN = 'a-token-with-every-scope';
const PRODUCER = { name: 'producer', scopes: ['read', 'enqueue'], token: 'the-secret-of-a-producer' } as const;
const admin = { authorization: `Bearer ${ADMIN}` };
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

const FINISHED = ['dead', 'flow', 'parent', 'undone', 'echo'];
const WAITING = ['retrying', 'backoff'];
const ofJobs = (ids: readonly string[], suffix = ''): string[] => ids.map((id) => `/jobs/${id}${suffix}`);

/**
 * For each route, the requests whose responses show an operator a planted credential. A new `read` route must be added to one of the
 * tables.
 */
const QUOTING: Record<string, string[]> = {
  '/audit': ['/audit'],
  '/errors': ['/errors'],
  '/jobs': ['/jobs?excerpt=true', '/jobs?text=dead'],
  '/jobs/:id': ofJobs([...FINISHED, ...WAITING, 'hook', 'notice']),
  '/jobs/:id/events': ofJobs(FINISHED, '/events'),
  '/jobs/:id/result': ofJobs(['dead', 'flow', 'echo'], '/result'),
  '/jobs/:id/saved': ['/jobs/flow/saved?of=steps', '/jobs/parent/saved?of=outcomes'],
  '/jobs/:id/timeline': ofJobs([...FINISHED, ...WAITING], '/timeline'),
  '/schedules/:name': ['/schedules/ping'],
};
/** These responses have no credentials for any caller. */
const PLAIN: Record<string, string[]> = {
  '/activity': ['/activity'],
  '/bulk/:action': ['/bulk/retry?all=true'],
  '/jobs/:id/retry': ['/jobs/parent/retry?from=note'],
  '/metrics': ['/metrics'],
  '/processes': ['/processes'],
  '/queue-settings': ['/queue-settings'],
  '/queues': ['/queues'],
  '/queues/:queue/counts': ['/queues/default/counts'],
  '/queues/:queue/groups': ['/queues/default/groups'],
  '/schedules': ['/schedules'],
  '/schedules/preview': ['/schedules/preview'],
  '/stats': ['/stats'],
};

let api: TestApi;
let worker: Queue;

function fail(): never {
  throw new Error(TEXT);
}

async function parent(_: unknown, ctx: WorkflowContext): Promise<void> {
  const children = await ctx.children('all', [{ type: 'fail', maxAttempts: 1 }]);
  for await (const child of children) await ctx.step('note', () => child.id);
  fail();
}

const handlers = {
  fail,
  undone: { handle: fail, cancelOnFailure: true, onCancel: () => undefined },
  removed: { handle: fail, removeOnDead: true },
  http: () => Promise.reject(new Error('the response was 404: <pre>Cannot POST /hooks/planted-path</pre>')),
  backoff: (_: unknown, ctx: WorkflowContext) => ctx.step('call', fail, { maxAttempts: 2, backoff: { baseMs: 3e6, capMs: 3e6 } }),
  async flow(_: unknown, ctx: WorkflowContext): Promise<void> {
    ctx.log(TEXT);
    ctx.progress(50, TEXT);
    await ctx.step('login', () => LOGIN);
    await ctx.save(LOGIN);
    await ctx.step('optional', fail).catch(() => undefined);
    await ctx.step('call', fail, { maxAttempts: 1 });
  },
  parent: { handle: parent, steps: { maxAttempts: 1 } },
};

function remote(remoteToken: string) {
  return { storage: 'remote', remoteUrl: api.url, remoteToken } as const;
}

/** The groups are cached, so a new one does not appear at once. */
async function findGroup(type: string, headers: Record<string, string>): Promise<ErrorGroupDto> {
  for (; ; await setTimeout(20)) {
    const group = (await api.call<ErrorsDto>('GET', '/errors', headers)).body.errors.find((one) => one.type === type);
    if (group) return group;
  }
}

beforeAll(async () => {
  api = await startApi({ tokens: [...TOKENS, PRODUCER, ADMIN] });
  const stream = api.app.get(StorageStream);
  (api.app.getHttpServer() as Server).on('upgrade', (request, socket: Socket, head) => stream.accept(request, socket, head));
  worker = await createQueue({ ...remote(ADMIN), log, handlers });
  const request = { type: 'http', payload: { url: HOOK }, meta };
  await worker.enqueueMany([
    { id: 'dead', type: 'fail', maxAttempts: 1, meta },
    { id: 'retrying', type: 'fail', backoff: { baseMs: 3e6, capMs: 3e6 } },
    ...['flow', 'parent', 'undone', 'backoff'].map((id) => ({ id, type: id, maxAttempts: 1 })),
    { id: 'echo', ...request, maxAttempts: 1 },
    { id: 'hook', ...request, delayMs: 3e6 },
  ]);
  await api.app.get(QueueService).enqueue({ id: 'notice', type: NOTICE, delayMs: 3e6, payload: { id: 'dead', type: 'fail', error: TEXT } });
  await worker.schedules.put('ping', { ...request, cron: '0 0 1 1 *' });
  await api.call('POST', `/bulk/delete?queue=none&error=${HOOK}`, admin);
  await api.call('POST', `/bulk/cancel?type=none&text=${HOOK}`, admin);
  for (const id of FINISHED) await worker.waitFor(id);
  for (const id of WAITING) while ((await worker.get(id))!.state !== 'delayed') await setTimeout(5);
});
afterAll(async () => {
  await worker.close();
  await api.app.get(StorageStream).close();
  await api.app.close();
});

describe('over HTTP', () => {
  it.each(ROUTES.filter(({ scope }) => scope === 'read'))('$method $path shows a reader no credentials', async ({ method, path }) => {
    expect(Object.keys({ ...QUOTING, ...PLAIN })).toContain(path);
    for (const url of QUOTING[path] ?? PLAIN[path]!) {
      const body = method === 'POST' ? { every_ms: 60_000 } : undefined;
      const [whole, seen] = [await api.call(method, url, admin, body), await api.call(method, url, as('read'), body)];
      expect([url, seen.status, whole.text.includes('planted')]).toEqual([url, url.endsWith('/result') ? 409 : 200, path in QUOTING]);
      expect(`${url} ${seen.text}`).not.toContain('planted');
    }
  });

  it('keeps the rest of errors, meta and step values readable', async () => {
    expect((await api.call('GET', '/jobs/dead', as('read'))).body).toMatchObject({
      error: { code: 'failed', message: MASKED },
      meta: { api_key: '[secret]', order: '4711' },
    });
    const { values } = (await api.call<SavedPageDto>('GET', '/jobs/flow/saved?of=steps&name=login', as('read'))).body;
    expect(values[0]!.value).toEqual({
      access_token: '[secret]',
      headers: { cookie: '[secret]' },
      pairs: [
        ['password', '[secret]'],
        [1, '2'],
      ],
      at: '1970-01-01T00:00:00.000Z',
    });
  });

  it.each(['text=planted-1', 'text=planted-path', 'error=…planted-2…'])('does not let %s confirm a credential', async (filter) => {
    for (const [headers, finds] of [
      [admin, true],
      [as('read'), false],
    ] as const) {
      expect((await api.call<JobPageDto>('GET', `/jobs?${filter}`, headers)).body.jobs.length > 0).toBe(finds);
      expect((await api.call<{ count: number }>('GET', `/bulk/retry?${filter}`, headers)).body.count > 0).toBe(finds);
    }
  });

  it('finds jobs by the text and the group that a reader sees, and lets an operator retry that group', async () => {
    const find = async (filter: string) => (await api.call<JobPageDto>('GET', `/jobs?${filter}`, as('read'))).body.jobs.map(({ id }) => id);
    expect(await find(`error=${encodeURIComponent(MASKED)}`)).toEqual(expect.arrayContaining(['dead', 'retrying', 'backoff']));
    expect(await find('except_error=…planted…')).toContain('dead');
    const { errors } = (await api.call<ErrorsDto>('GET', '/errors', as('read'))).body;
    const { cause, jobs } = errors.find(({ type }) => type === 'fail')!;
    expect(await find(`state=dead&cause=${cause}&text=curl`)).toHaveLength(jobs);
    const { count, skipped } = (await api.call<{ count: number; skipped: number }>('GET', `/bulk/retry?cause=${cause}`, admin)).body;
    expect(count + skipped).toBe(jobs);
  });

  it('masks the values of a group of errors', async () => {
    const call = ({ id }: { id: string }) => Promise.reject(new Error(`POST https://${id}.example/planted-path with token=hidden-${id}`));
    await using queue = await createQueue({ ...remote(ADMIN), log, queues: { mixed: 1 }, handlers: { call } });
    for (const id of ['a1', 'b2']) await queue.waitFor((await queue.enqueue({ id, type: 'call', queue: 'mixed', maxAttempts: 1 })).id);
    for (const [headers, path] of [
      [admin, 'planted-path'],
      [as('read'), '[secret]'],
    ] as const) {
      const group = await findGroup('call', headers);
      const plan = await api.call<BulkStepDto>('GET', `/bulk/retry?cause=${group.cause}`, headers);
      for (const { blanks } of [group, plan.body]) {
        expect(blanks![0]!.values.map(({ text }) => text).sort()).toEqual([`https://a1.example/${path}`, `https://b2.example/${path}`]);
        expect(JSON.stringify(blanks)).not.toContain('hidden');
      }
    }
  });

  it('masks the progress of a running job in the event stream', async () => {
    const { promise: isFollowed, resolve } = Promise.withResolvers<void>();
    const live = async (_: unknown, ctx: WorkflowContext): Promise<void> => {
      await isFollowed;
      for (; !ctx.signal.aborted; await setTimeout(20)) ctx.progress(50, TEXT);
    };
    await using queue = await createQueue({ ...remote(ADMIN), log, queues: { live: 1 }, handlers: { live } });
    await queue.enqueue({ id: 'live', type: 'live', queue: 'live' });
    const { body } = await fetch(`${api.url}/jobs/live/events`, { headers: as('read') });
    resolve();
    let text = '';
    for await (const chunk of body!.pipeThrough(new TextDecoderStream())) if (/event: progress\n.*\n/.test((text += chunk))) break;
    await queue.cancel('live');
    expect(text).toContain(MASKED);
    expect(text).not.toContain('planted');
  });
});

describe('on the storage stream', () => {
  async function read<T>(token: string, use: (storage: StorageAdapter) => Promise<T>): Promise<T> {
    const storage = await createStorage(remote(token));
    await storage.open();
    return use(storage).finally(() => storage.close());
  }

  it.each<[string, (storage: StorageAdapter) => Promise<unknown>]>([
    ['a list', (storage) => storage.list({})],
    ['a job', (storage) => storage.get('flow')],
    ['steps', (storage) => storage.saved('flow', { of: 'steps' })],
    ['the failure that started a clean-up', (storage) => storage.saved('undone', { of: 'steps' })],
    ['what a parent has read of its children', (storage) => storage.saved('parent', { of: 'steps' })],
    ['the outcomes of children', (storage) => storage.saved('parent', { of: 'outcomes' })],
    ['schedules', (storage) => storage.schedules()],
    ['the audit trail', (storage) => storage.listRecords('audit')],
  ])('shows a reader no credentials in %s', async (_, call) => {
    expect(JSON.stringify(await read(ADMIN, call))).toContain('planted');
    expect(JSON.stringify(await read('the-secret-for-read', call))).toMatch(/^(?!.*planted).*\[secret]/);
  });

  it('masks the error in the figures', async () => {
    const text = JSON.stringify({ rows: [{ undoneError: TEXT }] });
    await api.app.get(StorageAdapter).changeRecord({ kind: 'figures', name: '!', text, ttlMs: 60_000 });
    const [record] = await read('the-secret-for-read', (storage) => storage.listRecords('figures', { prefix: '!' }));
    expect(JSON.parse(record!.text)).toEqual({ rows: [{ undoneError: MASKED }] });
  });

  it('masks the progress in a broadcast', async () => {
    const { promise, resolve } = Promise.withResolvers<string>();
    const received = await read('the-secret-for-read', async (storage) => {
      await storage.onBroadcast('job-events', (text) => text.includes('"other"') && resolve(text));
      await api.app.get(StorageAdapter).broadcast('job-events', JSON.stringify([{ id: 'other', progress: { note: TEXT } }]));
      return promise;
    });
    expect(JSON.parse(received)).toEqual([{ id: 'other', progress: { note: MASKED } }]);
  });

  it('gives a reader the same timeline and step values as the routes do', async () => {
    await using reader = await createQueue({ ...remote('the-secret-for-read'), log });
    const { entries } = (await api.call<{ entries: { value?: unknown; error?: string }[] }>('GET', '/jobs/flow/timeline', as('read'))).body;
    const shown = ({ value, error }: { value?: unknown; error?: string }) => [value, error];
    expect((await reader.timeline('flow'))!.entries.map(shown)).toEqual(entries.map(shown));
  });

  it('masks the error of a removed job for its producer, who keeps meta', async () => {
    await using producer = await createQueue({ ...remote(PRODUCER.token), log });
    await expect(producer.enqueueAndWait({ type: 'removed', maxAttempts: 1 })).rejects.toThrow(MASKED);
    expect((await producer.get('dead'))!.meta).toEqual(meta);
  });

  it('leaves the steps of a worker whole', async () => {
    const steps = (storage: StorageAdapter) => storage.saved('flow', { of: 'steps' });
    expect(await read('the-secret-for-work', steps)).toEqual(await read(ADMIN, steps));
  });
});
