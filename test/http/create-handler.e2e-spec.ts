import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually } from '../harness/index.js';
import { HostApplication, nextRoute, recipe } from './host-application.js';

const SCOPES = ['read', 'enqueue', 'work', 'operate'];
const TOKEN = 'not-a-word-of-any-language';
const JSON_TYPE = { 'content-type': 'application/json' };
const LATER = { type: 'hello', payload: { name: 'Ada' }, delay_ms: 3_600_000 };
/** One call for each scope, with the status that it has if it is allowed. */
const CALLS = [
  { scope: 'read', method: 'GET', path: 'stats', status: 200 },
  { scope: 'enqueue', method: 'POST', path: 'jobs', json: LATER, status: 201 },
  { scope: 'work', method: 'POST', path: 'work/claim', json: { queue: 'empty' }, status: 200 },
  { scope: 'operate', method: 'POST', path: 'queues/other/pause', status: 200 },
];
const statusesFor = (user: string) => CALLS.map(({ scope, status }) => (scope === user ? status : 403));

const NODE_HTTP = `
  import { createServer } from 'node:http';
  import { createHandler } from 'orchd/http';
  const handler = await createHandler(queue, { path: 'admin/jobs/', identify: (request) => findUser(request.headers.cookie) });
  createServer(handler.node).listen(3000, '127.0.0.1');`;

/** A plain Fetch server calls the route, because Next.js is too large for a dev dependency. */
const NEXT_ROUTE = `
  import { serve } from '@hono/node-server';
  ${nextRoute()}
  const getQueue = async () => queue;
  const handler = { close: async () => (await globalThis.orchdHttp.handler).close() };
  serve({ fetch: handle, port: 3000, hostname: '127.0.0.1', overrideGlobalObjects: false });`;

function started(program: string): HostApplication {
  const host = new HostApplication();
  beforeAll(() => host.start(program));
  afterAll(() => host.stop());
  return host;
}

/** Opens the event stream of a job that is not due. */
async function followLaterJob(host: HostApplication, signal?: AbortSignal): Promise<Response> {
  const { body } = await host.call('POST', '/jobs', 'enqueue', LATER);
  return host.fetch(`/jobs/${String(body.id)}/events`, 'read', { signal });
}

describe.each([
  ['Express', recipe('Express')],
  ['Fastify', recipe('Fastify')],
  ['Hono', recipe('Hono')],
  ['node:http', NODE_HTTP],
  ['a route handler of Next.js', NEXT_ROUTE],
])('createHandler in %s', (_name, program) => {
  const host = started(program);

  it('runs a posted job, and reports it in the metrics', async () => {
    const body = JSON.stringify({ id: 'first', type: 'hello', payload: { name: 'Zoë' } });
    const posted = await host.fetch('/jobs', 'enqueue', { method: 'POST', headers: JSON_TYPE, body });
    expect([posted.status, posted.headers.get('location')]).toEqual([201, '/admin/jobs/jobs/first']);
    await posted.text();
    expect(await host.evaluate(`queue.result('first')`)).toBe('Hello, Zoë');
    const metrics = async () => (await host.fetch('/metrics', 'read')).text();
    await eventually('the metric', async () => /^orchd_job_duration_seconds_count\{type="hello".*\} 1$/m.test(await metrics()));
  });

  it.each([...SCOPES, ''])('allows the user "%s" only the calls of that scope', async (user) => {
    const answers = await Promise.all(CALLS.map(({ method, path, json }) => host.call(method, `/${path}`, user, json)));
    expect(answers.map(({ status }) => status)).toEqual(statusesFor(user));
  });

  it('passes on the value of a signal, or its absence', async () => {
    await host.call('POST', '/jobs', 'enqueue', { ...LATER, id: 'signalled' });
    const bodies = ['{"a":1}', '[]', undefined, '', '"12"', 'null'];
    for (const body of bodies) {
      const response = await host.fetch('/jobs/signalled/signals/go', 'enqueue', {
        method: 'POST',
        headers: body === undefined ? {} : JSON_TYPE,
        body,
      });
      expect([response.status, await response.text()]).toEqual([201, '{"created":true}']);
    }
    const stored = await host.evaluate(`queue.internals.storage.signals('signalled')`);
    expect(stored).toMatchObject(bodies.map((text = '') => ({ text })));
  });

  it("gives the queue's errors their statuses", async () => {
    await host.call('POST', '/jobs', 'enqueue', { ...LATER, id: 'taken' });
    expect(await host.call('POST', '/jobs', 'enqueue', { type: 'broken', id: 'taken' })).toMatchObject({ status: 409 });
    expect(await host.call('POST', '/jobs/taken/retry', 'operate')).toMatchObject({ status: 409, body: { code: 'not_dead' } });
    const unknownType = await host.call('POST', '/jobs', 'enqueue', { type: 'unheard-of' });
    expect(unknownType).toMatchObject({ status: 400, body: { fields: { type: expect.any(String) } } });
    expect(await host.call('GET', '/nothing', 'read')).toMatchObject({ status: 404, body: { code: 'not_found' } });
  });

  it("validates a posted payload with the schema of the job's definition", async () => {
    const rejected = await host.call('POST', '/jobs', 'enqueue', { type: 'double', payload: { amount: 'many' } });
    expect(rejected).toMatchObject({ status: 400, body: { fields: { 'payload.amount': expect.stringContaining('number') } } });
    await host.call('POST', '/jobs', 'enqueue', { id: 'valid', type: 'double', payload: { amount: 21 } });
    expect(await host.evaluate(`queue.result('valid')`)).toBe(42);
  });

  it('uses the mount path in the OpenAPI document', async () => {
    expect((await host.call('GET', '/openapi.json', 'read')).body.servers).toEqual([{ url: '/admin/jobs' }]);
  });

  it('serves the OpenAPI document with 64-bit integers on request', async () => {
    const { body } = await host.call('GET', '/openapi.json?int64=true', 'read');
    expect(body).toHaveProperty('components.schemas.Job.properties.created_at.format', 'int64');
  });

  it("applies the service's rules to a body, instead of the framework's", async () => {
    const malformed = await host.fetch('/jobs', 'enqueue', { method: 'POST', headers: JSON_TYPE, body: '{' });
    expect(await malformed.json()).toMatchObject({ code: 'malformed_request' });
    const jobs = new Array(30).fill({ ...LATER, payload: 'x'.repeat(50_000) });
    expect(await host.call('POST', '/jobs/batch', 'enqueue', { jobs })).toMatchObject({ status: 201 });
  });

  it.each([
    ['', '/dashboard'],
    ['/', '/dashboard'],
    ['?from=/menu', '/dashboard'],
    ['/dashboard/', '/dashboard/'],
  ])('leads from "%s" to the dashboard at %s', async (path, page) => {
    const response = await host.fetch(path, '');
    const links = [...(await response.text()).matchAll(/(?:href|src)="([^#].*?)"/g)].map(([, link]) => new URL(link!, response.url).href);
    expect(response.url).toBe(host.url + page);
    expect(links).toEqual(['dashboard/icon.svg', 'dashboard/style.css', 'dashboard/main.js', 'stats'].map((to) => `${host.url}/${to}`));
  });

  it('rejects a change from another origin', async () => {
    const response = await host.fetch('/queues/other/pause', 'operate', { method: 'POST', headers: { origin: 'https://example.org' } });
    expect(await response.json()).toMatchObject({ code: 'foreign_origin' });
  });

  it("responds with 500 if identify throws, and writes the error to the queue's log", async () => {
    expect(await host.call('GET', '/stats', 'unknowable')).toMatchObject({ status: 500, body: { message: 'internal error' } });
    expect(await host.evaluate('logged')).toContainEqual(expect.stringContaining('the login is down'));
  });

  it('streams the progress and the result of a remote worker', async () => {
    await host.call('POST', '/jobs', 'enqueue', { id: 'far', type: 'remote', queue: 'remote' });
    const events = await host.fetch('/jobs/far/events', 'read');
    const { jobs } = (await host.call('POST', '/work/claim', 'work', { queue: 'remote' })).body as { jobs: [{ epoch: number }] };
    const lease = { id: 'far', epoch: jobs[0].epoch };
    await host.call('POST', '/work/extend', 'work', { ...lease, progress: 40 });
    await host.call('POST', '/work/ack', 'work', { ...lease, result: 'from afar' });
    expect(await events.text()).toMatch(/event: progress\ndata: .*40.*"result":"from afar"/s);
  });

  it('stops watching a job when the client disconnects', async () => {
    const client = new AbortController();
    await followLaterJob(host, client.signal);
    await eventually('one watch', async () => (await host.evaluate('watches')) === 1);
    client.abort();
    await eventually('no watch', async () => (await host.evaluate('watches')) === 0);
  });

  it('closes its event streams on close, and leaves the queue running', async () => {
    const events = await followLaterJob(host);
    await host.evaluate('Promise.all([handler.close(), handler.close()])');
    expect(await events.text()).toContain('"state":"delayed"');
    expect(await host.call('GET', '/stats', 'read')).toMatchObject({ status: 503, body: { code: 'draining' } });
    const hello = `queue.enqueue({ type: 'hello', payload: { name: 'again' } }).then(({ id }) => queue.result(id))`;
    expect(await host.evaluate(hello)).toBe('Hello, again');
    expect(await host.evaluate('queue.draining')).toBe(false);
  });
});

describeWith([CHROMIUM], 'createHandler, in a browser', () => {
  const { open } = new BrowserFixture();

  describe.each(['Express', 'Hono'])('in %s', (name) => {
    const host = started(recipe(name));
    const openAs = (user: string, view = '') => {
      const cookie = { name: 'user', value: user, domain: '127.0.0.1', path: '/', expires: -1, httpOnly: true, secure: false };
      return open(`${host.url}/dashboard${view}`, { storageState: { cookies: [{ ...cookie, sameSite: 'Lax' }], origins: [] } });
    };
    const statusesIn = (page: Page) =>
      page.evaluate(
        ([calls, headers]) =>
          Promise.all(
            calls.map(
              async ({ method, path, json }) =>
                (await fetch(path, { method, ...(json && { headers, body: JSON.stringify(json) }) })).status,
            ),
          ),
        [CALLS, JSON_TYPE] as const,
      );

    it('lets an operator retry a dead job, and records who did', async () => {
      await host.call('POST', '/jobs', 'enqueue', { id: 'dead', type: 'broken', max_attempts: 1 });
      const epochAtDeath = () => host.evaluate<number>(`queue.waitFor('dead').then(({ epoch }) => epoch)`);
      const firstEpoch = await epochAtDeath();
      const { page, complaints } = await openAs('read-operate', '/#/jobs?job=dead');
      await page.click('article >> text="Retry"');
      const audit = async () => JSON.stringify((await host.call('GET', '/audit', 'read-operate')).body);
      await eventually('the audit entry', async () => /"who":"read-operate".*POST \/admin\/jobs\/jobs\//.test(await audit()));
      expect(await epochAtDeath()).toBeGreaterThan(firstEpoch);
      expect(complaints).toEqual([]);
    });

    it('changes nothing from an open page after the user has lost the scope or logged out', async () => {
      const { body } = await host.call('POST', '/jobs', 'enqueue', LATER);
      const { page } = await openAs('read-operate', `/#/jobs?job=${String(body.id)}`);
      const runNow = page.locator('article').getByRole('button', { name: 'Run now' }).first();
      await runNow.waitFor();
      // The page keeps its buttons until it learns of the new scopes.
      const access = (await host.call('GET', '/access', 'read-operate')).body;
      await page.route('**/access', (route) => route.fulfill({ json: access }));
      await page.context().addCookies([{ name: 'user', value: 'read', domain: '127.0.0.1', path: '/' }]);
      await runNow.click();
      await page.locator('#say', { hasText: 'operate' }).waitFor();
      await page.unrouteAll({ behavior: 'ignoreErrors' });
      await page.locator('text=signed in as read, read-only').waitFor();
      expect(await runNow.count()).toBe(0);
      await page.context().clearCookies();
      await page.locator('text=You may not view the dashboard').waitFor();
      expect(await page.locator('article').count()).toBe(0);
      expect((await host.call('GET', `/jobs/${String(body.id)}`, 'read')).body).toMatchObject({ state: 'delayed' });
    });

    it.each([...SCOPES, ''])('gives the user "%s" only the rights of that scope', async (user) => {
      const { page } = await openAs(user);
      await page.locator(user === 'read' ? 'text=signed in as read, read-only' : 'text=You may not view the dashboard').waitFor();
      expect(await statusesIn(page)).toEqual(statusesFor(user));
    });

    it('delivers each event to an EventSource while the job runs', async () => {
      await host.call('POST', '/jobs', 'enqueue', { id: 'report', type: 'report' });
      await eventually('the job to start', () => host.evaluate('finishReport !== undefined'));
      const { page } = await openAs('read');
      await page.evaluate(`
        globalThis.seen = [];
        const source = new EventSource('jobs/report/events');
        source.addEventListener('state', ({ data }) => seen.push(JSON.parse(data)));`);
      const hasSeen = (text: string) => async () => (await page.evaluate<string>('JSON.stringify(seen)')).includes(text);
      await eventually('the first event', hasSeen('"state":"active"'));
      await host.evaluate(`finishReport('the report')`);
      await eventually('the last event', hasSeen('"result":"the report"'));
    });
  });
});

describe('createHandler, called directly', () => {
  const host = started(`
    import express from 'express';
    import { createHandler } from 'orchd/http';
    const identify = (request) => findUser(request.headers.cookie ?? request.headers.get?.('cookie'));
    const handler = await createHandler(queue, { identify, tokens: ['${TOKEN}'], redact: ['name'] });
    const app = express();
    app.use('/admin/jobs/raw', express.raw({ type: '*/*' }), handler.node);
    app.use('/admin/jobs/parsed', express.json({ strict: false }), handler.node);
    app.use('/admin/jobs/form', express.urlencoded(), handler.node);
    app.use('/admin/jobs/lost', (request, response) => request.resume().on('end', () => handler.node(request, response)));
    app.use('/admin/jobs', handler.node);
    app.listen(3000, '127.0.0.1');`);
  const post = async (path: string, body: RequestInit['body'], type = 'application/json', user = 'enqueue') => {
    const response = await host.fetch(path, user, { method: 'POST', headers: { 'content-type': type }, body, duplex: 'half' });
    return { status: response.status, ...((await response.json()) as object) };
  };
  /** Returns an expression that calls `fetch` of a handler. */
  const fetching = (path: string, init = '', handler = 'handler') =>
    `${handler}.fetch(new Request('http://localhost${path}', { headers: { authorization: 'Bearer ${TOKEN}' }, ${init} }))`;

  it.each([
    ['queue', `createHandler(Promise.resolve(queue), { token: '${TOKEN}' })`],
    ['options', 'createHandler(queue)'],
    ['identify', 'createHandler(queue, {})'],
    ['identify', 'createHandler(queue, { identify: undefined })'],
    ['identify', 'createHandler(queue, { identify: true })'],
    ['token', 'createHandler(queue, { token: undefined })'],
    ['token', 'createHandler(queue, { tokens: [] })'],
    ['tokens', `createHandler(queue, { tokens: '${TOKEN}' })`],
    ['guards', 'createHandler(queue, { guards: [] })'],
    ['isAccessChecked', 'createHandler(queue, { isAccessChecked: true })'],
    ['path', `createHandler(queue, { identify, path: '/jobs/*' })`],
    ['redact', `createHandler(queue, { identify, redact: 'name' })`],
  ])('reports the field %s for %s', async (field, call) => {
    expect(await host.evaluate(`${call}.catch(({ code, field }) => [code, field])`)).toEqual(['invalid_argument', field]);
  });

  it('accepts a token in addition to the login, and masks payloads', async () => {
    await host.call('POST', '/jobs', 'enqueue', { ...LATER, id: 'masked' });
    expect(JSON.stringify(await host.call('GET', '/jobs/masked', 'read'))).toMatch(/^(?!.*Ada).*"status":200/);
    expect(await host.evaluate(`${fetching('/jobs/masked')}.then((response) => response.json())`)).toMatchObject({
      payload: LATER.payload,
    });
    expect(await host.call('GET', '/jobs/masked')).toMatchObject({ status: 401 });
  });

  it('applies the rules of the service to every kind of body', async () => {
    const job = JSON.stringify(LATER);
    expect(await post('/jobs', new Blob([job]).stream())).toMatchObject({ status: 201 });
    expect(await post('/raw/jobs', job)).toMatchObject({ status: 201 });
    expect(await post('/parsed/jobs', JSON.stringify({ ...LATER, id: 'parsed' }))).toMatchObject({ status: 201 });
    expect(await post('/parsed/jobs/parsed/signals/go', '"12"')).toMatchObject({ status: 201 });
    expect(await host.evaluate(`queue.internals.storage.signals('parsed')`)).toMatchObject([{ text: '"12"' }]);
    expect(await post('/form/jobs', 'type=hello', 'application/x-www-form-urlencoded')).toMatchObject({ status: 415 });
    const longId = job.replace('"Ada"', '1234567890123456789');
    for (const path of ['/jobs', '/raw/jobs']) expect(await post(path, longId)).toMatchObject({ status: 400, code: 'invalid_argument' });
    expect(await post('/jobs', '{')).toMatchObject({ status: 400, code: 'malformed_request' });
    const large = JSON.stringify({ jobs: new Array(30).fill({ ...LATER, payload: 'x'.repeat(50_000) }) });
    expect(await post('/jobs/batch', large)).toMatchObject({ status: 201 });
  });

  it('accepts a POST whose Request has no body', async () => {
    expect(await host.evaluate(`${fetching('/queues/other/pause', "method: 'POST'")}.then(({ status }) => status)`)).toBe(200);
  });

  it('rejects a body that is too large', async () => {
    const body = `method: 'POST', body: 'x'.repeat(2e6), headers: { cookie: 'user=enqueue', 'content-type': 'application/json' }`;
    expect(await host.evaluate(`${fetching('/jobs', body)}.then(({ status }) => status)`)).toBe(413);
  });

  it('rejects an unknown caller before it parses the body', async () => {
    expect(await post('/jobs', '{', 'application/json', '')).toMatchObject({ status: 401 });
  });

  it('logs the remedy if the application has discarded the body', async () => {
    expect(await post('/lost/jobs', JSON.stringify(LATER))).toMatchObject({ status: 500 });
    expect(await host.evaluate('logged')).toContainEqual(expect.stringContaining('without setting request.body'));
  });

  it('reports what a bulk action had changed before the storage failed', async () => {
    await host.evaluate(
      `queue.enqueueMany(['one', 'two'].map((id) => ({ id, type: 'double', payload: { amount: 1 }, delayMs: 3_600_000 })))`,
    );
    await host.evaluate(`((storage, cancel = storage.cancel.bind(storage)) => {
      storage.cancel = (id, options) => (id === 'two' ? Promise.reject(new Error('the disk is gone')) : cancel(id, options));
    })(queue.internals.storage)`);
    const step = await host.call('POST', '/bulk/cancel?type=double', 'operate');
    expect(step).toMatchObject({ status: 200, body: { ids: ['one'], error: expect.stringContaining('the disk is gone') } });
  });

  it('responds to HEAD without a body, and with 404 outside its path', async () => {
    expect(await host.evaluate(`${fetching('/stats', `method: 'HEAD'`)}.then(({ status, body }) => [status, body])`)).toEqual([200, null]);
    const mounted = `createHandler(queue, { path: '/st', token: '${TOKEN}' })`;
    const outside = await host.evaluate(
      `${mounted}.then((other) => ${fetching('/stats', '', 'other')}).then((response) => response.json())`,
    );
    expect(outside).toMatchObject({ statusCode: 404, message: 'the API is mounted at /st' });
  });

  it('restores the basePath that Next.js has removed, and only for Next.js', async () => {
    const answers = await host.evaluate(`(async () => {
      const other = await createHandler(queue, { path: '/shop/admin/jobs', token: '${TOKEN}' });
      const request = () => new Request('http://localhost/admin/jobs/openapi.json', { headers: { authorization: 'Bearer ${TOKEN}' } });
      const inNext = await other.fetch(Object.assign(request(), { nextUrl: {} }));
      return [(await inNext.json()).servers, (await other.fetch(request())).status];
    })()`);
    expect(answers).toEqual([[{ url: '/shop/admin/jobs' }], 404]);
  });

  it('rejects in a runtime that ignores createConnection, without sending a request', async () => {
    const outcome = await host.evaluate(`(async () => {
      const { default: http } = await import('node:http');
      const { request } = http;
      let probe;
      http.request = ({ createConnection, ...options }) => (probe = request(options));
      const message = await createHandler(queue, { identify }).catch(({ message }) => message);
      http.request = request;
      return [message, probe.headersSent, probe.destroyed];
    })()`);
    expect(outcome).toEqual([expect.stringContaining('ignores the option createConnection'), false, true]);
  });

  it('stops watching a job when the body of the response is cancelled', async () => {
    await host.call('POST', '/jobs', 'enqueue', { ...LATER, id: 'followed' });
    await host.evaluate(`${fetching('/jobs/followed/events')}.then(({ body }) => { globalThis.events = body; })`);
    await eventually('one watch', async () => (await host.evaluate('watches')) === 1);
    await host.evaluate('events.cancel()');
    await eventually('no watch', async () => (await host.evaluate('watches')) === 0);
  });

  it('calls identify once, in the async context of the request', async () => {
    const seen = await host.evaluate(`(async () => {
      const seen = [];
      const other = await createHandler(queue, { identify: () => { seen.push(tenant.getStore()); return findUser('user=operate'); } });
      for (const name of ['a', 'b']) await tenant.run(name, () => ${fetching('/queues/other/pause', `method: 'POST'`, 'other')});
      await tenant.run('c', () => ${fetching('/access', '', 'other')});
      return seen;
    })()`);
    expect(seen).toEqual(['a', 'b', 'c']);
  });
});
