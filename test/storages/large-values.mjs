// Sends large values through one path. Its arguments are the path, the kind of value, and the options of `createQueue` as JSON.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { createQueue } from 'orchd';
import { createHandler } from 'orchd/http';

const MAIN = fileURLToPath(new URL('../../dist/service/main.js', import.meta.url));
const ECHO = new URL('./large-values-echo.mjs', import.meta.url);
const TOKEN = 'a-token-of-sixteen-characters';
const BYTES = 4_000_000;
/** Together, the payloads of this many jobs are larger than the heap. */
const MANY = 72;
const HOUR = 3_600_000;

/** Each function returns a value whose JSON has about this many bytes. */
const KINDS = {
  string: (bytes) => 'x'.repeat(bytes),
  objects: (bytes) => Array.from({ length: bytes / 20 }, (_, i) => ({ id: 100_000 + i, n: 1 })),
  bytes: (bytes) => new Uint8Array(bytes / 5).fill(200),
};

const [path, kind, json] = process.argv.slice(2);
const settings = JSON.parse(json);
const valueOf = (bytes = BYTES) => KINDS[kind](bytes);
const ids = Array.from({ length: MANY }, (_, i) => `job-${100 + i}`);
const echo = (job) => job.payload;
const cleanUps = [];

async function open(options) {
  const queue = await createQueue({ ...settings, ...options });
  cleanUps.unshift(() => queue.close());
  return queue;
}

/** Stores many large jobs. It copies the first one in the storage, because checking the same payload again would only cost time. */
async function seed(queue, request) {
  const { storage } = queue.internals;
  const enqueue = storage.enqueue.bind(storage);
  storage.enqueue = async (jobs) => {
    delete storage.enqueue;
    for (const id of ids.slice(1)) await enqueue([{ ...jobs[0], id }]);
    return enqueue(jobs);
  };
  await queue.enqueue({ id: ids[0], type: 'large', payload: valueOf(), ...request });
  assert.notEqual(await storage.get(ids.at(-1)), null);
  return queue;
}

async function serve(queue) {
  const handler = await createHandler(queue, { token: TOKEN });
  const server = createServer(handler.node).listen(0, '127.0.0.1');
  await once(server, 'listening');
  cleanUps.unshift(() => handler.close().then(() => server.close().closeAllConnections()));
  const url = `http://127.0.0.1:${server.address().port}`;
  const call = async (route, status = 200, body) => {
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' };
    const response = await fetch(url + route, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) });
    const text = await response.text();
    // On a slow machine, a read can exceed the storage's time limit.
    if (response.status === 503 && text.includes('storage_slow')) return call(route, status, body);
    assert.equal(response.status, status, `${route}: ${text.slice(0, 300)}`);
    return text;
  };
  return { url, call };
}

function cli(...args) {
  const options = { env: { ...process.env, ORCHD_API_TOKEN: TOKEN }, maxBuffer: Infinity };
  return promisify(execFile)(process.execPath, [...process.execArgv, MAIN, ...args], options);
}

async function roundTrip(handler, count = 2) {
  const queue = await open({ handlers: { large: handler } });
  const payload = valueOf();
  const outcomes = await queue.enqueueMany(Array.from({ length: count }, () => ({ type: 'large', payload, maxAttempts: 1 })));
  const expected = JSON.stringify(kind === 'bytes' ? Array.from(payload) : payload);
  for (const { id } of outcomes) assert.ok(JSON.stringify(await queue.result(id)) === expected);
}

async function drain(handler) {
  const queue = await seed(await open({ handlers: { large: handler }, workers: 4, autoStart: false }));
  queue.workerPool.start();
  await queue.untilEmpty();
  return queue;
}

const PATHS = {
  'an inline handler': () => roundTrip(echo),
  'a batch handler': () => roundTrip({ batch: { size: 4, waitMs: 100 }, handleBatch: (jobs) => jobs.map(echo) }, 4),
  'a thread': () => roundTrip({ module: ECHO, runIn: 'thread' }),
  'a process': () => roundTrip({ module: ECHO, runIn: 'process' }),

  async 'listeners and watches'() {
    const queue = await open({ handlers: { large: echo } });
    const { id } = await queue.enqueue({ type: 'large', payload: valueOf(), delayMs: HOUR });
    const done = new Promise((resolve) => queue.on('done', resolve));
    const watches = [{ id }, { queue: 'default' }].map(
      (target) => new Promise((resolve) => queue.watch(target, (event) => event.state === 'done' && resolve())),
    );
    await queue.enqueueAndWait({ type: 'large', payload: valueOf(), removeOnDone: true });
    await queue.runNow(id);
    await Promise.all([done, ...watches]);
  },

  async 'steps and their timeline'() {
    const steps = async (job, ctx) => {
      for (let i = 0; i < 16; i++) await ctx.step(`part ${i}`, () => valueOf(900_000));
      await ctx.sleep('replay', 1);
      await ctx.step('too large', () => valueOf());
    };
    const queue = await open({ handlers: { steps } });
    const { id } = await queue.enqueue({ type: 'steps', maxAttempts: 1 });
    await assert.rejects(queue.result(id), /MiB|bytes/);
    const { call } = await serve(queue);
    for (const route of ['timeline', 'saved?of=steps']) await call(`/jobs/${id}/${route}`);
  },

  async 'HTTP and the CLI'() {
    const queue = await open({ handlers: { large: echo } });
    const { url, call } = await serve(queue);
    const job = { id: 'one', type: 'large', payload: valueOf() };
    await call('/jobs/batch', 201, { jobs: [job] });
    await queue.waitFor('one');
    for (const route of ['', '/result', '/timeline', '/events']) await call(`/jobs/one${route}`);
    for (const args of [['list'], ['show', 'one']]) await cli('jobs', ...args, '--url', url);
    await call('/jobs', 413, job);
  },

  'a backlog with results': () => drain(echo),

  async 'results of removed jobs'() {
    const queue = await open({ handlers: { large: () => valueOf() } });
    await queue.enqueueMany(ids.map((id) => ({ id, type: 'large', removeOnDone: true })));
    await queue.untilEmpty();
  },

  async 'lists and searches'() {
    const queue = await seed(await open());
    assert.equal((await queue.list({ brief: true })).jobs.length, MANY);
    assert.equal((await queue.list({ limit: 5, offset: 60 })).jobs.length, 5);
    assert.equal((await queue.search({ text: 'job', brief: true })).jobs.length, MANY);
    assert.equal((await queue.search({ payload: 'absent' })).jobs.length, 0);
  },

  async 'the dashboard'() {
    const { call } = await serve(await seed(await open()));
    for (const route of ['/jobs', '/jobs?excerpt=true', '/jobs?payload=x', '/queues', '/stats', '/errors', '/metrics']) await call(route);
  },

  async 'the dashboard with failing types'() {
    const fail = () => Promise.reject(new Error('the service is down'));
    const queue = await open({ handlers: Object.fromEntries(ids.map((type) => [type, fail])), workers: 2, log: { ...console, warn() {} } });
    const payload = valueOf();
    for (const type of ids) {
      const requests = Array.from({ length: 5 }, () => ({ type, maxAttempts: 1 }));
      await queue.enqueueMany([...requests, { type, payload, maxAttempts: 1 }]);
    }
    await queue.untilEmpty();
    const { call } = await serve(queue);
    for (const route of ['/stats', '/errors', '/metrics']) await call(route);
  },

  async 'bulk actions'() {
    const queue = await seed(await open(), { delayMs: HOUR });
    const states = { run: ['delayed'], cancel: ['delayed', 'ready', 'active'], retry: ['cancelled'], delete: ['ready'] };
    for (const action in states) assert.equal((await queue.bulk(action, { type: 'large', states: states[action] })).count, MANY);
  },

  async 'concurrent calls that change nothing'() {
    const queue = await seed(await open());
    const codes = await Promise.all([...ids, 'missing'].map((id) => queue.retry(id).catch(({ code }) => code)));
    assert.deepEqual(codes, [...ids.map(() => 'not_dead'), 'not_found']);
  },

  async 'a remote worker, and its expired leases'() {
    const queue = await seed(await open({ remoteTypes: ['large'] }));
    const api = await createHandler(queue, { path: '/a', identify: () => ({ name: 'ada', scopes: ['work'] }) });
    cleanUps.unshift(() => api.close());
    const init = (body) => ({ method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
    const post = async (verb, body) => (await api.fetch(new Request(`http://127.0.0.1/a/work/${verb}`, init(body)))).json();
    async function claimAll() {
      const leases = [];
      while (leases.length < MANY) {
        const { jobs } = await post('claim', { limit: 1000, lease_ms: HOUR, wait_ms: 30_000 });
        leases.push(...jobs.map(({ id, epoch }) => ({ id, epoch })));
      }
      return leases;
    }
    const requests = (await claimAll()).map((lease) => ({ lease }));
    await queue.internals.storage.extend(requests, 1);
    for (let reaped = 0; reaped < MANY;) reaped += await queue.internals.storage.reap(MANY - reaped);
    const replies = await post('ack', await claimAll());
    assert.deepEqual(new Set(replies.map(({ status }) => status)), new Set(['ok']));
  },

  async "a parent's children"() {
    const queue = await open();
    const { storage } = queue.internals;
    await queue.enqueue({ id: 'parent', type: 'parent' });
    const [lease] = await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: HOUR });
    const payload = JSON.stringify(valueOf());
    for (const id of ids) await storage.enqueue([{ id, queue: 'default', type: 'large', payload, parent: 'parent' }], { lease });
    await storage.release(lease, { inMs: HOUR, forChildren: true });
    await queue.cancel('parent', { children: true });
    assert.equal((await queue.bulk('retry', { states: ['cancelled'] })).count, MANY + 1);
    assert.equal((await queue.bulk('cancel', { states: ['ready', 'delayed'] })).count, MANY + 1);
  },

  'a full storage': async () => assert.rejects(seed(await open()), { code: 'storage_full' }),

  async migrate() {
    await (await seed(await open())).close();
    const from = `${settings.storage}:${settings.redisUrl ?? settings.postgresUrl}`;
    const { stdout } = await cli('migrate', '--from', from, '--to', `redis:${process.env.TARGET_URL}`);
    assert.match(stdout, new RegExp(`\\b${MANY}\\b`));
  },
};

await PATHS[path]();
for (const cleanUp of cleanUps) await cleanUp();
