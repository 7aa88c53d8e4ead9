import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { createQueue, type WorkflowContext } from '@orchd/queue/standalone';
import { createStorage, StorageAdapter } from '@orchd/storage';
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import { AuditTrail } from '../access/audit-trail.js';
import { StorageStream } from './storage-stream.js';

const JOB = { queue: 'q', type: 't', payload: '1' };
const CLAIM = { queue: 'q', limit: 1, owner: 'me', leaseMs: 600_000 };
const FORBIDDEN = { code: 'forbidden' };
const HOUR_MS = 3_600_000;

let api: TestApi;
let storage: StorageAdapter;
let clients: StorageAdapter[];

beforeEach(async () => {
  const both = { name: 'both', scopes: ['work', 'operate'], token: 'the-secret-for-both' } as const;
  const admin = { name: 'admin', scopes: ['read', 'operate'], token: 'the-secret-for-admin' } as const;
  api = await startApi({ tokens: [...TOKENS, both, admin] });
  storage = api.app.get(StorageAdapter);
  clients = [];
  const stream = api.app.get(StorageStream);
  (api.app.getHttpServer() as Server).on('upgrade', (request, socket: Socket, head) => stream.accept(request, socket, head));
});
afterEach(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await api.app.get(StorageStream).close();
  await api.app.close();
});

async function connectAs(name: string): Promise<StorageAdapter> {
  const client = await createStorage({ storage: 'remote', remoteUrl: api.url, remoteToken: `the-secret-for-${name}` });
  clients.push(client);
  await client.open();
  return client;
}

const trail = () => api.app.get(AuditTrail).recent(1000);

describe('a token with only the scope work', () => {
  it('pauses a queue only while it holds one of its jobs', async () => {
    const [worker, other] = [await connectAs('work'), await connectAs('both')];
    await storage.enqueue([JOB, JOB, JOB]);
    await other.claim(CLAIM);
    await expect(worker.pause('q', { forMs: 1 })).rejects.toMatchObject(FORBIDDEN);

    const [expired] = await worker.claim(CLAIM);
    await expect(worker.pause('another', { forMs: 1 })).rejects.toMatchObject(FORBIDDEN);
    await storage.requeue(expired!, 'lease_expired');
    await expect(worker.pause('q', { forMs: 1 })).rejects.toMatchObject(FORBIDDEN);

    const [job] = await worker.claim(CLAIM);
    await Promise.all([worker.pause('q', { forMs: HOUR_MS }), worker.release(job!)]);
    await expect(worker.pause('q', { forMs: 1 })).rejects.toMatchObject(FORBIDDEN);
    expect(await storage.queues()).toMatchObject([{ queue: 'q', paused: true }]);
    expect(await trail()).toEqual([]);
  });

  it('cancels only a job whose lease it holds', async () => {
    const [worker, other] = [await connectAs('work'), await connectAs('both')];
    await storage.enqueue([JOB, JOB, JOB]);
    const [[foreign], [lost], [held]] = [await other.claim(CLAIM), await worker.claim(CLAIM), await worker.claim(CLAIM)];
    await storage.requeue(lost!, 'lease_expired');
    await expect(worker.cancel(lost!.id)).rejects.toMatchObject(FORBIDDEN);
    await other.claim(CLAIM);
    for (const id of [foreign!.id, lost!.id, 'missing']) await expect(worker.cancel(id)).rejects.toMatchObject(FORBIDDEN);
    await storage.enqueue([JOB]);
    const [dead] = await worker.claim(CLAIM);
    await worker.nack(dead!, { code: 'failed', message: 'no' }, { dead: true });
    await expect(worker.cancel(dead!.id, { dead: true })).rejects.toMatchObject(FORBIDDEN);
    expect(await worker.cancel(held!.id)).toMatchObject({ cancelRequested: true });
    expect(await trail()).toEqual([]);
  });

  it('cancels the descendants of a job only while it holds that job, and never with force', async () => {
    const worker = await connectAs('work');
    const below = (parent: string, id: string) => ({ ...JOB, queue: 'other', id, parent });
    await storage.enqueue([{ ...JOB, id: 'a' }]);
    const [job] = await worker.claim(CLAIM);
    await storage.enqueue([{ ...below('a', 'b'), forChildren: true }, below('b', 'c'), below('a', 'd')], { lease: job! });
    await expect(worker.cancel('b', { force: true })).rejects.toMatchObject(FORBIDDEN);
    for (const id of ['b', 'c']) expect(await worker.cancel(id)).toMatchObject({ state: 'cancelled' });
    await worker.release(job!);
    await expect(worker.cancel('d')).rejects.toMatchObject(FORBIDDEN);
  });

  it('runs a handler with cancelOnFailure, whose failure the HTTP API reports', async () => {
    const worker = await createQueue({
      storage: 'remote',
      remoteUrl: api.url,
      remoteToken: 'the-secret-for-work',
      log: { debug: () => undefined, warn: () => undefined, error: () => undefined },
      handlers: {
        parcel: () => undefined,
        order: {
          cancelOnFailure: true,
          onCancel: () => undefined,
          async handle(_, ctx) {
            await ctx.children('ship', [{ type: 'parcel', delayMs: HOUR_MS }], { timeoutMs: 0 });
            throw new Error('no stock');
          },
        },
      },
    });
    await storage.enqueue([{ id: 'a', queue: 'default', type: 'order', payload: '1', maxAttempts: 1 }]);
    const job = await api.app
      .get(QueueService)
      .waitFor('a')
      .finally(() => worker.close());
    expect(job).toMatchObject({ state: 'cancelled', childCounts: { cancelled: 1 } });
    expect((await api.call('GET', '/jobs/a', as('read'))).body).toMatchObject({ clean_up: 'done', error: { message: 'no stock' } });
  });

  it('runs the clean-up that a token with only the scope operate has requested, and can skip it', async () => {
    const [worker, operator] = [await connectAs('work'), await connectAs('operate')];
    await storage.enqueue([{ ...JOB, id: 'a' }]);
    const [job] = await worker.claim(CLAIM);
    await worker.save(job!, 'orchd:cleanup', '');
    expect(await operator.cancel('a')).toMatchObject({ cleanUp: 'requested' });
    await worker.release(job!);
    expect(await worker.claim(CLAIM)).toMatchObject([{ cleanUp: 'started' }]);
    expect(await worker.cancel('a', { force: true })).toMatchObject({ cleanUp: 'skipped' });
  });

  it('forgets steps for an operator who can also read them', async () => {
    let runs = 0;
    const as = (name: string) => ({ storage: 'remote', remoteUrl: api.url, remoteToken: `the-secret-for-${name}` }) as const;
    async function t(_job: unknown, ctx: WorkflowContext) {
      if ((await ctx.step('quote', () => ++runs)) === 1) throw new Error('the quote has expired');
    }
    const queues = await Promise.all([
      createQueue(as('operate')),
      createQueue(as('admin')),
      createQueue({ ...as('work'), handlers: { t }, log: { debug: jest.fn(), warn: jest.fn(), error: jest.fn() } }),
    ]);
    const [operator, admin] = queues;
    try {
      await storage.enqueue([{ ...JOB, id: 'a', queue: 'default', maxAttempts: 1 }]);
      await admin.waitFor('a');
      await expect(operator.retry('a', { from: 'quote' })).rejects.toMatchObject(FORBIDDEN);
      await admin.retry('a', { from: 'quote' });
      expect(await admin.waitFor('a')).toMatchObject({ state: 'done' });
    } finally {
      await Promise.all(queues.map((queue) => queue.close()));
    }
  });

  it('shares the signal orchd:retry-from with operators but not producers, and is not audited for it', async () => {
    await storage.enqueue([{ ...JOB, id: 'a' }]);
    const send = async (scope: string) => (await connectAs(scope)).signal('a', 'orchd:retry-from', '{"epoch":1}');
    expect([await send('work'), await send('operate')]).toEqual([true, true]);
    await expect(send('enqueue')).rejects.toMatchObject(FORBIDDEN);
    expect(await trail()).toMatchObject([{ who: 'operate', action: 'signal' }]);
  });

  it('shares the signal orchd:no-retry with operators, who can read no other signal', async () => {
    const [worker, operator, name] = [await connectAs('work'), await connectAs('operate'), 'orchd:no-retry'];
    await storage.enqueue([{ ...JOB, id: 'a' }]);
    for (const client of [worker, operator]) await client.signal('a', name, '1');
    for (const client of [worker, operator]) expect(await client.signals('a', { name })).toHaveLength(2);
    await expect(operator.signals('a')).rejects.toMatchObject(FORBIDDEN);
    await expect((await connectAs('enqueue')).signal('a', name, '1')).rejects.toMatchObject(FORBIDDEN);
  });

  it('sends the result of a clean-up, which a producer cannot do', async () => {
    await storage.enqueue([{ ...JOB, id: 'a' }]);
    expect(await (await connectAs('work')).signal('a', 'orchd:cleanup-result', '1')).toBe(true);
    await expect((await connectAs('enqueue')).signal('a', 'orchd:cleanup-result', '1')).rejects.toMatchObject(FORBIDDEN);
  });

  it('pauses for at most an hour, also on a later connection', async () => {
    await storage.enqueue([JOB]);
    await (await connectAs('work')).claim(CLAIM);
    await (await connectAs('work')).pause('q', { forMs: 1000 * HOUR_MS });
    const [queue] = await storage.queues();
    expect((queue!.pausedUntil! - Date.now()) / HOUR_MS).toBeCloseTo(1, 1);
  });

  it('holds the group of its job for at most an hour, and can neither pause a group nor send a signal', async () => {
    const worker = await connectAs('work');
    await storage.enqueue([{ ...JOB, id: 'a', group: { key: 'acme', limit: 1 } }]);
    await worker.release((await worker.claim(CLAIM))[0]!, { inMs: 1000 * HOUR_MS, holdGroup: true });
    await expect(worker.pauseGroup('q', 'acme', { forMs: 1 })).rejects.toMatchObject(FORBIDDEN);
    await expect(worker.resumeGroup('q', 'acme')).rejects.toMatchObject(FORBIDDEN);
    const [group] = (await storage.groups('q')).groups;
    expect((group!.hold!.until - Date.now()) / HOUR_MS).toBeCloseTo(1, 1);
    expect((await worker.groups('q', { key: 'acme' })).groups).toEqual([group]);
    await expect(worker.groups('q')).rejects.toMatchObject(FORBIDDEN);

    await expect(worker.signal('a', 'go', '')).rejects.toMatchObject(FORBIDDEN);
    await (await connectAs('enqueue')).signal('a', 'go', '1');
    expect(await worker.signals('a')).toMatchObject([{ text: '1' }]);
  });

  it('pauses the queue of a job that it claimed before a restart, or through another process', async () => {
    await storage.enqueue([JOB, { ...JOB, queue: 'later' }]);
    const [before] = await storage.claim(CLAIM);
    while (Date.now() <= before!.startedAt!) await storage.counts();
    api.app.get(StorageStream).start();
    const worker = await connectAs('work');
    await worker.pause('q', { forMs: 1 });

    const [elsewhere] = await storage.claim({ ...CLAIM, queue: 'later' });
    await expect(worker.pause('later', { forMs: 1 })).rejects.toMatchObject(FORBIDDEN);
    await worker.extend([{ lease: elsewhere! }], CLAIM.leaseMs);
    await worker.pause('later', { forMs: 1 });
  });

  it('has access only to the records that a worker pool needs', async () => {
    const [worker, reader] = [await connectAs('work'), await connectAs('read')];
    await expect(worker.listRecords('of-an-application')).rejects.toMatchObject(FORBIDDEN);
    await expect(worker.changeRecord({ kind: 'process', name: 'permanent', text: '{}' })).rejects.toMatchObject(FORBIDDEN);
    await worker.changeRecord({ kind: 'death', name: 'a', text: '{}', durable: true });
    expect(await worker.listRecords('death')).toHaveLength(1);
    await expect(reader.listRecords('death')).rejects.toMatchObject(FORBIDDEN);
  });

  it('writes durable records only for outcomes that expire', async () => {
    const worker = await connectAs('work');
    const write = (kind: string, ttlMs?: number) => worker.changeRecord({ kind, name: 'a', text: '1', ttlMs, durable: true });
    await expect(write('outcome')).rejects.toMatchObject(FORBIDDEN);
    await expect(write('process', HOUR_MS)).rejects.toMatchObject(FORBIDDEN);
    expect(await write('outcome', HOUR_MS)).toBe(true);
    expect(await trail()).toEqual([]);
  });

  it('reads the outcome of a job only by its id', async () => {
    const worker = await connectAs('work');
    await storage.changeRecord({ kind: 'outcome', name: 'job 1', text: '1' });
    expect(await worker.listRecords('outcome', { prefix: 'job ' })).toHaveLength(1);
    for (const query of [undefined, { prefix: 'j' }]) await expect(worker.listRecords('outcome', query)).rejects.toMatchObject(FORBIDDEN);
  });

  it('sends a broadcast with an ack', async () => {
    const worker = await connectAs('work');
    const received: string[] = [];
    await storage.onBroadcast('jobs-finished', (text) => received.push(text));
    await storage.enqueue([JOB]);
    await worker.ack((await worker.claim(CLAIM))[0]!, null, { broadcast: { channel: 'jobs-finished', text: 'done' } });
    expect(received).toContain('done');
  });
});

describe('the audit trail', () => {
  it("has an operator's timed pauses, but not the rate limits of a worker with the same token", async () => {
    const [worker, operator] = [await connectAs('both'), await connectAs('both')];
    await storage.enqueue([JOB]);
    await worker.claim(CLAIM);
    await worker.pause('q', { forMs: 1 });
    await operator.pause('q', { forMs: 2 });
    await worker.pause('q', { forMs: 2 * HOUR_MS });
    expect((await trail()).map(({ input }) => input.calls)).toEqual([[['q', { forMs: 2 * HOUR_MS }]], [['q', { forMs: 2 }]]]);
  });

  it('cannot be changed by a client, and marks the entries that a client reports', async () => {
    const operator = await connectAs('operate');
    await operator.pause('q');
    const [record] = await storage.listRecords('audit');
    const write = (name: string, text: string | null) => operator.changeRecord({ kind: 'audit', name, text });
    const forged = JSON.stringify({ ...JSON.parse(record!.text), who: 'bob', via: 'eve', at: 1 });
    await expect(write(record!.name, forged)).rejects.toMatchObject(FORBIDDEN);
    await expect(write('0', 'not JSON')).rejects.toMatchObject({ code: 'invalid_argument', field: 'text' });
    expect(await write(record!.name, null)).toBe(false);
    expect(await write('0', forged)).toBe(true);
    const [reported, original] = await trail();
    expect(original).toEqual(JSON.parse(record!.text));
    expect(reported).toMatchObject({ who: 'bob', via: 'operate' });
    expect(reported!.at).toBeGreaterThanOrEqual(original!.at);
  });

  it('has one entry for the calls of a bulk action', async () => {
    const operator = await connectAs('operate');
    const ids = (await storage.enqueue(Array.from({ length: 60 }, () => JOB))).map(({ id }) => id);
    for (const id of ids.slice(0, 30)) await operator.cancel(id);
    await Promise.all(ids.slice(30).map((id) => operator.cancel(id)));
    expect(await trail()).toMatchObject([{ action: 'cancel', count: 60, input: { calls: ids.slice(0, 20) } }]);
  });

  it('has the type and meta of a deleted job, but only while the entry covers that job alone', async () => {
    const operator = await connectAs('operate');
    await storage.enqueue(['a', 'b'].map((id) => ({ ...JOB, id, meta: { order: id } })));
    await operator.deleteJob('a');
    expect(await trail()).toMatchObject([{ count: 1, job: { type: JOB.type, meta: { order: 'a' } } }]);
    await operator.deleteJob('b');
    expect((await trail()).map(({ count, job }) => [count, job])).toEqual([[2, undefined]]);
  });

  it('has one entry for the steps that the API of a client reports', async () => {
    const ofClient = new AuditTrail(await connectAs('operate'));
    for (const input of [{}, { cursor: 'a' }, { cursor: 'b' }]) {
      await ofClient.record({ who: 'ada', action: 'applyBulkAction', call: 'POST /bulk/retry', input, count: 100 });
    }
    expect(await trail()).toMatchObject([{ who: 'ada', via: 'operate', count: 300 }]);
  });
});

it('sends no job for a quiet call, and records it like any other', async () => {
  const operator = await connectAs('admin');
  await storage.enqueue([{ ...JOB, id: 'a', delayMs: HOUR_MS }]);
  const quiet = { quiet: true };
  expect(await operator.promote('a', quiet)).toBeUndefined();
  expect(await operator.cancel('a', quiet)).toBeUndefined();
  expect(await operator.redrive('a', quiet)).toBeUndefined();
  const entries = await trail();
  expect(entries).toMatchObject(new Array(3).fill({ job: { type: 't' } }));
  expect(JSON.stringify(entries)).not.toContain('quiet');
});
