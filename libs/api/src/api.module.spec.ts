import { afterEach, describe, expect, it } from '@jest/globals';
import { Injectable, Module, type CanActivate, type ExecutionContext, type INestApplication, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { JobHandler, QueueModule, WorkerPoolModule } from '@orchd/queue';
import { StorageModule } from '@orchd/storage';
import type { AddressInfo, Server } from 'node:net';
import type { OrchdApiOptions } from './api-options.js';
import { OrchdApiModule } from './api.module.js';

const TOKEN = 'not-a-word-of-any-language';

@JobHandler('email.send')
class SendEmail {
  handle(): object {
    return { sent: true };
  }
}

@Injectable()
class Doorman {
  readonly word = 'friend';
}

@Module({ providers: [Doorman], exports: [Doorman] })
class DoorModule {}

@Injectable()
class WordGuard implements CanActivate {
  constructor(private readonly doorman: Doorman) {}

  canActivate(context: ExecutionContext): boolean {
    return context.switchToHttp().getRequest<{ headers: Record<string, string> }>().headers.word === this.doorman.word;
  }
}

let app: INestApplication | undefined;
afterEach(() => app?.close());

async function mount(adapter: ExpressAdapter | FastifyAdapter, api: OrchdApiOptions) {
  @Module({
    imports: [
      StorageModule.forRoot({ storage: 'memory' }),
      QueueModule.forRoot(),
      WorkerPoolModule.forRoot({ workers: 2 }),
      OrchdApiModule.forRoot(api),
    ],
    providers: [SendEmail],
  })
  class Application {}
  app = await NestFactory.create(Application as Type, adapter, { logger: false });
  await app.listen(0, '127.0.0.1');
  const { port } = (app.getHttpServer() as Server).address() as AddressInfo;
  return async (method: string, path: string, json?: object, headers: Record<string, string> = {}) => {
    const sent =
      json === undefined ? { headers } : { headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(json) };
    const answer = await fetch(`http://127.0.0.1:${port}${path}`, { method, ...sent });
    const text = await answer.text();
    const isJson = answer.headers.get('content-type')?.startsWith('application/json');
    return { status: answer.status, headers: answer.headers, text, body: (isJson ? JSON.parse(text) : {}) as Record<string, object> };
  };
}

describe.each([
  ['Fastify', () => new FastifyAdapter()],
  ['Express', () => new ExpressAdapter()],
])('the API in an application on %s', (_name, adapter) => {
  it('accepts, shows and deduplicates jobs under its path, for requests with the token', async () => {
    const call = await mount(adapter(), { path: '/orchd', token: TOKEN });
    const authorization = `Bearer ${TOKEN}`;
    const job = { type: 'email.send', payload: { to: 'ada@example.org' } };
    expect(await call('POST', '/orchd/jobs', job)).toMatchObject({ status: 401, body: { code: 'unauthorized' } });

    const accepted = await call('POST', '/orchd/jobs', job, { authorization, 'idempotency-key': '"welcome"' });
    expect(accepted).toMatchObject({ status: 201, body: { type: 'email.send', queue: 'default' } });
    const place = accepted.headers.get('location')!;
    expect(place).toBe(`/orchd/jobs/${accepted.body.id as unknown as string}`);
    expect(await call('GET', `${place}?wait_ms=30000`, undefined, { authorization })).toMatchObject({
      status: 200,
      body: { state: 'done', payload: job.payload, dedupe_key: 'welcome', result: { sent: true } },
    });
    expect((await call('POST', '/orchd/jobs', job, { authorization, 'idempotency-key': 'welcome' })).status).toBe(200);
    expect((await call('GET', '/orchd/metrics', undefined, { authorization })).text).toContain(
      'orchd_job_duration_seconds_count{type="email.send",outcome="done"} 1',
    );
    expect((await call('POST', `${place}/cancel`, undefined, { authorization })).body).toMatchObject({
      code: 'already_finished',
      statusCode: 409,
    });
    const wrong = await call('POST', '/orchd/jobs', { work_ms: 1, priority: 10 }, { authorization });
    expect(wrong).toMatchObject({ status: 400, body: { fields: { type: 'is required', priority: 'must be an integer 0..9' } } });
  });

  it('serves its dashboard, metrics and OpenAPI document under that path too', async () => {
    const call = await mount(adapter(), { path: 'orchd', token: TOKEN });
    const authorization = `Bearer ${TOKEN}`;
    expect((await call('GET', '/orchd/dashboard')).text).toContain('<!doctype html>');
    expect((await call('GET', '/orchd/dashboard/main.js')).headers.get('content-type')).toContain('text/javascript');
    expect((await call('GET', '/orchd/stats', undefined, { authorization })).body).toMatchObject({ workers: { configured: 2 } });
    expect((await call('GET', '/orchd/metrics', undefined, { authorization })).text).toContain('orchd_workers_configured 2');
    const { servers, components, paths } = (await call('GET', '/orchd/openapi.json', undefined, { authorization })).body;
    expect(Object.keys(paths!)).toEqual(expect.arrayContaining(['/jobs', '/metrics']));
    expect(paths).not.toHaveProperty('/healthz');
    expect([servers, Object.keys((components as { schemas: object }).schemas)]).toEqual([
      [{ url: '/orchd' }],
      expect.not.arrayContaining(['ShortJob']),
    ]);
  });

  it('serves a document for Java and C# only with `int64=true`', async () => {
    const call = await mount(adapter(), { path: 'orchd', token: TOKEN });
    const headers = { authorization: `Bearer ${TOKEN}` };
    const { body, text } = await call('GET', '/orchd/openapi.json?v=1&int64=true', undefined, headers);
    const int64 = { type: 'integer', format: 'int64' };
    expect(text).not.toMatch(/oneOf|GeneralJob|work_ms/);
    expect(body.servers).toEqual([{ url: '/orchd' }]);
    expect(body.components).toMatchObject({
      schemas: {
        JobRequest: { required: ['type'], properties: { run_at: int64, group: { $ref: '#/components/schemas/Group' } } },
        ClaimedJob: { properties: { epoch: int64, payload: { nullable: true } } },
        Activity: { properties: { mean_ms: { items: { type: 'number' } } } },
      },
    });
    expect(body.components).not.toHaveProperty('schemas.Schedule.properties.missed.type');
    for (const query of ['', '?int64=false', '?int64=maybe&v=1']) {
      const plain = await call('GET', `/orchd/openapi.json${query}`, undefined, headers);
      expect([plain.status, plain.text.includes('int64')]).toEqual([200, false]);
    }
  });

  it('applies the guards of the application, and rejects changes from other origins', async () => {
    const call = await mount(adapter(), { guards: [WordGuard], imports: [DoorModule] });
    expect(await call('GET', '/stats')).toMatchObject({ status: 403, body: { code: 'forbidden' } });
    expect((await call('GET', '/stats', undefined, { word: 'friend' })).status).toBe(200);
    const page = { word: 'friend', origin: 'http://evil.test' };
    expect((await call('POST', '/queues/default/pause', undefined, page)).body).toMatchObject({ code: 'foreign_origin' });
    expect((await call('POST', '/queues/default/pause', undefined, { word: 'friend' })).body).toEqual({
      queue: 'default',
      paused: true,
      known: true,
    });
  });
});

it('cannot be mounted without access control by mistake', () => {
  expect(() => OrchdApiModule.forRoot({ token: '' })).toThrow('token: must be set');
  expect(() => OrchdApiModule.forRoot({ token: '', identify: () => null })).toThrow('token: is undefined or empty');
  for (const token of ['short', `${TOKEN}\n`]) expect(() => OrchdApiModule.forRoot({ token })).toThrow('token: must have 16');
  expect(() => OrchdApiModule.forRoot({ path: '/x' } as OrchdApiOptions)).toThrow('token: must be set');
});
