import { afterEach, describe, expect, it } from '@jest/globals';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer, type ServerOptions } from 'node:https';
import { connect, type AddressInfo } from 'node:net';
import { pipeline, type Duplex } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { createQueue } from 'orchd';
import { Certificates } from '../../libs/storage/src/adapters/redis/connection/certificates.fixture.js';
import { eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const orchd = new ServiceFixture();
const servers: Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

interface Seen {
  readonly method: string | undefined;
  readonly authorization: string | undefined;
  readonly body: string;
}

/** Starts a target server. `answer` receives the number of the request. */
async function target(answer: (n: number, response: ServerResponse, request: IncomingMessage) => void, tls?: ServerOptions) {
  const seen: Seen[] = [];
  const server: Server = tls ? createSecureServer(tls) : createServer();
  server.on('request', (request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (text: string) => (body += text));
    request.on('end', () => {
      seen.push({ method: request.method, authorization: request.headers.authorization, body });
      answer(seen.length, response, request);
    });
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { host, url: `${tls ? 'https' : 'http'}://${host}/`, seen };
}

async function run(service: ServiceProcess, payload: object, state: 'done' | 'dead' = 'done') {
  const { body } = await service.post('/jobs', { type: 'http', payload, max_attempts: 3 });
  return new JobClient(service).reached((body as { id: string }).id, state);
}

describe('a job of type http', () => {
  it('sends its request, stores the response, and retries after an error status', async () => {
    const server = await target((n, response) => response.writeHead(n === 1 ? 500 : 201).end('thanks'));
    const service = await orchd.start({ flags: ['--http-allow', server.host] });
    const job = await run(service, { method: 'POST', url: server.url, headers: { Authorization: 'me' }, body: { a: 1 } });
    expect(job).toMatchObject({ attempts: 1, result: { status: 201, body: 'thanks' } });
    expect(server.seen).toEqual(Array(2).fill({ method: 'POST', authorization: 'me', body: '{"a":1}' }));
  });

  it.each([
    ['a header', { url: 'https://example.org/', headers: { 'X-Shop': 'a-credential' } }],
    ['the URL', { url: 'https://example.org/?api_key=a-credential' }],
    ['the body', { url: 'https://example.org/', body: { password: 'a-credential' } }],
  ])('is not copied with a mask in %s', async (_, payload) => {
    const [admin, producer] = ['a-token-with-every-scope', 'the-token-of-a-producer'];
    const service = await orchd.shared('--role', 'api', '--api-token', `${admin},producer:read+enqueue:${producer}`);
    const connect = (remoteToken: string) =>
      createQueue({ storage: 'remote', remoteUrl: service.url, remoteToken, remoteHandlers: [{ type: 'http' }] });
    const [operator, reader] = [await connect(admin), await connect(producer)];
    try {
      const { id } = await operator.enqueue({ type: 'http', payload });
      await operator.cancel(id);
      await operator.schedules.put('nightly', { type: 'http', cron: '0 0 1 1 *', payload });
      await expect(reader.startOver(id)).rejects.toMatchObject({ code: 'forbidden' });
      await expect(reader.schedules.run('nightly')).rejects.toMatchObject({ code: 'forbidden' });
      const headers = { authorization: `Bearer ${producer}`, 'content-type': 'application/json' };
      const body = JSON.stringify({ type: 'http', payload: (await reader.get(id))!.payload });
      const copy = await fetch(`${service.url}/jobs`, { method: 'POST', headers, body });
      expect(await copy.json()).toMatchObject({ statusCode: 400, message: expect.stringContaining('[secret]') as unknown });
      await reader.enqueue({ type: 'http', payload: { url: 'https://example.org/', body: { text: 'the response was 403: [secret]' } } });
    } finally {
      await Promise.all([operator.close(), reader.close()]);
    }
  });

  it.each(['work', 'read+work'])('retries a run on a remote worker with the scopes %s, which cannot read its whole URL', async (scopes) => {
    const [admin, token] = ['a-token-with-every-scope', 'the-token-of-a-worker'];
    const server = await target((n, response) => response.writeHead(n === 1 ? 500 : 200).end());
    const service = await orchd.shared('--role', 'api', '--api-token', `${admin},worker:${scopes}:${token}`);
    const operator = await createQueue({
      storage: 'remote',
      remoteUrl: service.url,
      remoteToken: admin,
      remoteHandlers: [{ type: 'http' }],
    });
    try {
      const request = { type: 'http', payload: { url: `${server.url}?api_key=a-credential` } };
      await operator.schedules.put('nightly', { ...request, cron: '@yearly' });
      const { id } = await operator.enqueue({ ...request, id: 'schedule:nightly:2020-01-01T00:00:00.000Z', maxAttempts: 2 });
      await orchd.start({
        flags: ['--storage', 'remote', '--remote-url', service.url, '--http-allow', server.host],
        env: { ORCHD_REMOTE_TOKEN: token },
      });
      expect(await operator.waitFor(id)).toMatchObject({ state: 'done', starts: 2 });
    } finally {
      await operator.close();
    }
  });

  it('masks the value of any header that a failed response repeats', async () => {
    const server = await target((_, response) => response.writeHead(403).end('unknown a-credential'));
    const service = await orchd.start({ flags: ['--http-allow', server.host] });
    const job = await run(service, { url: server.url, headers: { 'X-Shop': 'a-credential' } }, 'dead');
    expect(job).toMatchObject({ error: { message: 'the response was 403: unknown [secret]' } });
  });

  it('uses the proxy that Node is told to use, and still obeys --http-allow, NO_PROXY and its timeout', async () => {
    const certificates = new Certificates();
    const [, cert, , key] = certificates.issue('DNS:behind.test');
    const server = await target((_, response) => response.end('far'), { cert: certificates.read(cert!), key: certificates.read(key!) });
    const near = await target((_, response) => response.end('near'));
    const proxy = await target((_, response, { url }) => response.end(`proxied ${url}`));
    const tunnels: Duplex[] = [];
    servers.at(-1)!.on('connect', ({ url }: IncomingMessage, client: Duplex) => {
      tunnels.push(client.on('error', () => undefined));
      if (url !== 'behind.test:443') return;
      client.write('HTTP/1.1 200 OK\r\n\r\n');
      pipeline(client, connect(Number(new URL(server.url).port), '127.0.0.1'), client, () => undefined);
    });
    try {
      const proxies = { http_proxy: proxy.url, https_proxy: proxy.url, no_proxy: '127.0.0.1' };
      const env = { ...proxies, NODE_USE_ENV_PROXY: '1', NODE_EXTRA_CA_CERTS: certificates.ca };
      const service = await orchd.start({ flags: ['--http-allow', `behind.test,silent.test,${near.host}`], env });
      const jobs = await Promise.all(['https://behind.test/', 'http://behind.test/a', near.url].map((url) => run(service, { url })));
      expect(jobs).toMatchObject(['far', 'proxied http://behind.test/a', 'near'].map((body) => ({ result: { body } })));
      const client = new JobClient(service);
      const dead = async (payload: object) => client.reached(await client.accepted({ type: 'http', payload, max_attempts: 1 }), 'dead');
      expect(JSON.stringify(await dead({ url: 'https://other.test/' }))).toContain('not listed in --http-allow');
      expect(JSON.stringify(await dead({ url: 'https://silent.test/', timeout_ms: 200 }))).toContain('200 ms');
    } finally {
      for (const tunnel of tunnels) tunnel.destroy();
      certificates.remove();
    }
  });

  it('moves from http to https on the same host, but never back', async () => {
    const certificates = new Certificates();
    try {
      const [, cert, , key] = certificates.issue('IP:127.0.0.1');
      const tls = { cert: certificates.read(cert!), key: certificates.read(key!) };
      const redirecting = (scheme: string, to: string, options?: ServerOptions) =>
        target((_, response, { url }) => response.writeHead(Number(url!.slice(1)), { location: `${scheme}://${to}${url}` }).end(), options);
      const [plain, secure] = [await target((_, response) => response.end()), await target((_, response) => response.end(), tls)];
      const [up, down] = [await redirecting('https', secure.host), await redirecting('http', plain.host, tls)];
      const service = await orchd.start({
        flags: ['--http-allow', [plain, secure, up, down].map(({ host }) => host).join()],
        env: { NODE_EXTRA_CA_CERTS: certificates.ca },
      });
      for (const status of [301, 302, 307]) {
        await run(service, { url: `${up.url}${status}`, body: [status] });
        await run(service, { url: `${down.url}${status}`, body: [status] }, 'dead');
      }
      expect([secure.seen.map(({ method, body }) => method + body), plain.seen]).toEqual([['POST[301]', 'POST[302]', 'POST[307]'], []]);
    } finally {
      certificates.remove();
    }
  });

  it('waits as long as Retry-After specifies, without using an attempt', async () => {
    const server = await target((n, response) => response.writeHead(n === 1 ? 503 : 200, { 'retry-after': '1' }).end());
    const service = await orchd.start({ flags: ['--http-allow', server.host] });
    expect(await run(service, { url: server.url })).toMatchObject({ attempts: 0, releases: 1, starts: 2 });
  });

  it('waits for the reset of an exhausted quota, by the clock of the server', async () => {
    const quota = { date: 'Sun, 06 Nov 1994 08:49:37 GMT', 'x-ratelimit-reset': '784111778' };
    const limited = await target((n, response) =>
      response.writeHead(n === 1 ? 403 : 200, { ...quota, 'x-ratelimit-remaining': '0' }).end(),
    );
    const forbidden = await target((_, response) => response.writeHead(403, quota).end());
    const service = await orchd.start({ flags: ['--http-allow', `${limited.host},${forbidden.host}`] });
    expect(await run(service, { url: limited.url })).toMatchObject({ attempts: 0, releases: 1 });
    expect(await run(service, { url: forbidden.url }, 'dead')).toMatchObject({ releases: 0 });
  });

  it('treats a 403 that lists several quotas as a rate limit only if one of them is exhausted', async () => {
    const listing = (remaining: string) =>
      target((n, response) =>
        response.writeHead(n === 1 ? 403 : 200, { 'x-ratelimit-remaining': remaining, 'x-ratelimit-reset': '3600, 1' }).end(),
      );
    const [limited, forbidden] = [await listing('10, 0'), await listing('10, 20')];
    const service = await orchd.start({ flags: ['--http-allow', `${limited.host},${forbidden.host}`] });
    expect(await run(service, { url: limited.url })).toMatchObject({ attempts: 0, releases: 1 });
    expect(await run(service, { url: forbidden.url }, 'dead')).toMatchObject({ releases: 0 });
  });

  it('counts an unreadable Retry-After as a failed attempt, and waits one second if it asks for no wait', async () => {
    const said = (retryAfter: string, status: (n: number) => number) =>
      target((n, response) => response.writeHead(status(n), { 'retry-after': retryAfter }).end());
    const unreadable = await Promise.all(['1e3', '-5', 'soon', 'Sun Nov 6'].map((text) => said(text, () => 503)));
    const now = await Promise.all(['0', 'Thu, 01 Jan 1970 00:00:00 GMT'].map((text) => said(text, (n) => (n === 1 ? 503 : 200))));
    const service = await orchd.start({ flags: ['--http-allow', [...unreadable, ...now].map(({ host }) => host).join()] });
    for (const job of await Promise.all(unreadable.map(({ url }) => run(service, { url }, 'dead')))) {
      expect(job).toMatchObject({ attempts: 3, releases: 0, starts: 3 });
    }
    for (const job of await Promise.all(now.map(({ url }) => run(service, { url })))) {
      expect(job).toMatchObject({ attempts: 0, releases: 1, starts: 2 });
      expect(Number(job.finished_at) - Number(job.created_at)).toBeGreaterThanOrEqual(1000);
    }
  });

  it('is not considered hung while it waits for a slow response, but fails at its own timeout', async () => {
    const server = await target((n, response) => {
      if (n === 1) setTimeout(() => response.end('late'), 1000);
    });
    const service = await orchd.start({ flags: ['--http-allow', server.host, '--hb-timeout-ms', '100'] });
    expect(await run(service, { url: server.url })).toMatchObject({ requeues: 0, starts: 1, result: { body: 'late' } });
    const cut = await run(service, { url: server.url, timeout_ms: 50 }, 'dead');
    expect(cut).toMatchObject({
      attempts: 3,
      requeues: 0,
      error: { code: 'failed', message: expect.stringMatching(/^no complete response within 50 ms\n/) },
    });
  });

  it('follows a redirect to another allowed host without the credentials, and fails at once if the host is not allowed', async () => {
    const end = await target((_, response) => response.end('there'));
    const start = await target((_, response) => response.writeHead(302, { location: end.url }).end());
    const request = { method: 'POST', url: start.url, headers: { authorization: 'me' }, body: 'text', follow_redirects: true };

    const both = await orchd.start({ flags: ['--http-allow', `${start.host},${end.host}`] });
    expect(await run(both, request)).toMatchObject({ result: { body: 'there' } });
    expect(end.seen).toEqual([{ method: 'GET', authorization: undefined, body: '' }]);

    const one = await orchd.start({ flags: ['--http-allow', start.host] });
    expect(await run(one, request, 'dead')).toMatchObject({ error: { code: 'discarded' }, starts: 1 });
    expect(end.seen).toHaveLength(1);
  });

  it('returns to the queue if its script outlasts the grace period of a shutdown', async () => {
    const server = await target((n, response) => {
      if (n > 1) {
        response.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('finished'));
        return;
      }
      const printing = setInterval(() => response.write('x'.repeat(20_000)), 50);
      response.once('close', () => clearInterval(printing));
    });
    const options = { dataDir: orchd.folder(), flags: ['--http-allow', server.host, '--shutdown-grace-ms', '1000'] };
    const before = await orchd.start(options);
    const id = await new JobClient(before).accepted({ type: 'http', payload: { url: server.url } });
    await eventually('the request', () => server.seen.length > 0);
    await before.stop();
    expect(await new JobClient(await orchd.start(options)).reached(id, 'done')).toMatchObject({
      attempts: 0,
      result: { body: 'finished' },
    });
  });

  it('cannot connect to a host that is not on the allowlist', async () => {
    const server = await target((_, response) => response.end());
    const service = await orchd.start({ flags: ['--http-allow', 'example.org'] });
    expect(await run(service, { url: server.url }, 'dead')).toMatchObject({ error: { code: 'discarded' }, starts: 1 });
    expect(server.seen).toEqual([]);
  });

  it('is not retried after a permanent rejection, and reports the response of the server', async () => {
    const statuses = await Promise.all(
      [400, 404, 422, 408, 425, 429, 500].map(async (status) => ({
        status,
        ...(await target((_, response) => response.writeHead(status).end('{"error":"no such customer"}'))),
      })),
    );
    const service = await orchd.start({ flags: ['--retry-base-ms', '10', '--http-allow', statuses.map(({ host }) => host).join()] });
    for (const { status, url } of statuses) {
      const message = `the response was ${status}: {"error":"no such customer"}`;
      const isFinal = [400, 404, 422].includes(status);
      expect(await run(service, { url }, 'dead')).toMatchObject({
        starts: isFinal ? 1 : 3,
        error: { code: isFinal ? 'discarded' : 'failed', message },
      });
    }
  });

  it('uses POST if it has a body, identifies itself as orchd, and accepts numbers as header values', async () => {
    const heads: unknown[] = [];
    const server = await target((_, response, { method, headers }) => {
      heads.push([method, headers['user-agent'], headers['content-type'], headers['x-retries']]);
      response.end();
    });
    const service = await orchd.start({ flags: ['--http-allow', server.host] });
    await run(service, { url: server.url, body: { a: 1 }, headers: { 'X-Retries': 3 } });
    await run(service, { url: server.url, headers: { 'User-Agent': 'mine' } });
    expect(heads).toEqual([
      ['POST', expect.stringMatching(/^orchd\/\d+[.]\d+[.]\d+/), 'application/json', '3'],
      ['GET', 'mine', undefined, undefined],
    ]);
  });

  it('is rejected with the name of the invalid field', async () => {
    const service = await orchd.start({ storage: 'memory' });
    for (const [field, payload] of [
      ['payload', undefined],
      ['payload', []],
      ['payload.url', {}],
      ['payload.url', { url: 1 }],
      ['payload.url', { url: 'nonsense' }],
      ['payload.url', { url: 'file:///etc/passwd' }],
      ['payload.method', { url: 'http://a/', method: 'TRACE' }],
      ['payload.headers', { url: 'http://a/', headers: { host: 'b' } }],
      ['payload.headers', { url: 'http://a/', headers: { 'x y': 'b' } }],
      ['payload.timeout_ms', { url: 'http://a/', timeout_ms: -1 }],
      ['payload.follow_redirects', { url: 'http://a/', follow_redirects: 'false' }],
      ['payload.uri', { url: 'http://a/', uri: 'x' }],
    ] as const) {
      const answer = await service.post('/jobs', { type: 'http', payload });
      expect([payload, answer]).toMatchObject([payload, { status: 400, body: { fields: { [field]: expect.any(String) } } }]);
    }
  });
});
