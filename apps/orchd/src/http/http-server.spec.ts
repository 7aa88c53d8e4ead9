import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { FastifyInstance } from 'fastify';
import { once } from 'node:events';
import { connect, type AddressInfo } from 'node:net';
import { ServicePhase } from '../life-cycle/service-phase.js';
import { createHttpAdapter } from './http-server.js';

const warn = jest.fn();
let phase: ServicePhase;
let fastify: FastifyInstance;

beforeEach(async () => {
  phase = new ServicePhase();
  fastify = createHttpAdapter(phase, warn, {
    apiTokens: [],
    role: 'all',
    host: '127.0.0.1',
    openHosts: [],
    keepAliveMs: 1000,
    storage: 'memory',
  }).getInstance<FastifyInstance>();
  fastify.route({ method: ['GET', 'POST', 'DELETE'], url: '/jobs', handler: () => 'done' });
  fastify.get('/healthz', () => 'done');
  await fastify.listen({ host: '127.0.0.1', port: 0 });
});
afterEach(() => fastify.close());

/** Returns the error code of a rejection, or the response of the handler. */
async function answer(method: string, url: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${(fastify.server.address() as AddressInfo).port}${url}`, { method });
  const text = await response.text();
  return response.ok ? text : (JSON.parse(text) as { code: string }).code;
}

describe('a server', () => {
  it('serves only its probes while it starts', async () => {
    const urls = ['/healthz', '/healthz?verbose=1', '/healthz/', '/jobs', '/nope', '/healthz/x'];
    expect(await Promise.all(urls.map((url) => answer('GET', url)))).toEqual(['done', 'done', 'done', 'starting', 'starting', 'starting']);
  });

  it('rejects new work for the memory storage while it drains, and serves other requests', async () => {
    phase.advanceTo('draining');
    expect(await answer('POST', '/jobs')).toBe('draining');
    expect([await answer('GET', '/jobs'), await answer('DELETE', '/jobs')]).toEqual(['done', 'done']);
  });

  it('reports that it rejects connections once it reaches its connection limit', async () => {
    const { server } = fastify;
    server.maxConnections = 1;
    const open = () => connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
    const only = open();
    await once(server, 'connection');
    for (let n = 0; n < 2; n++) await Promise.all([once(server, 'drop'), once(open().resume(), 'close')]);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('rejecting connections')]]);
    only.destroy();
  });
});
