import { afterEach, expect, it } from '@jest/globals';
import * as common from '@nestjs/common';
import * as config from '@nestjs/config';
import * as core from '@nestjs/core';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import * as api from 'orchd/api';
import * as health from 'orchd/health';
import * as queue from 'orchd/queue';
import { StorageAdapter, StorageModule } from 'orchd/storage';
import * as crypto from 'node:crypto';
import { useRedis } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { describeRedis } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { Guide } from '../harness/guide.js';

const guide = new Guide('getting-started/nest.md');
const imports = {
  '@nestjs/common': common,
  '@nestjs/core': core,
  'node:crypto': crypto,
  'orchd/api': api,
  'orchd/health': health,
  'orchd/queue': queue,
  'orchd/storage': { StorageModule: { forRoot: () => StorageModule.forRoot({ storage: 'memory' }) } },
};

@common.Module({})
class MailModule {}

let app: common.INestApplication | undefined;
afterEach(() => app?.close());

it('the root module starts on Fastify without a token, and keeps the API locked', async () => {
  const variables = { MailModule, process: { env: {} } };
  const { AppModule } = await guide.section('The root module').block<{ AppModule: common.Type }>(0, imports, variables);
  app = await core.NestFactory.create(AppModule, new FastifyAdapter(), { logger: false, abortOnError: false });
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  expect((await fetch(`${url}/healthz`)).status).toBe(200);
  expect((await fetch(`${url}/orchd/stats`)).status).toBe(401);
});

describeRedis('the storage that ConfigService selects', () => {
  const redis = useRedis();
  afterEach(() => {
    delete process.env.REDIS_URL;
  });

  it('is the Redis of the configuration', async () => {
    process.env.REDIS_URL = redis.server.url;
    const { storageModule } = await new Guide('reference/nest.md')
      .section('Choosing the storage with ConfigService')
      .block<{ storageModule: common.DynamicModule }>(0, { '@nestjs/config': config, 'orchd/storage': { StorageModule } });
    const root = { module: MailModule, imports: [storageModule, queue.QueueModule.forRoot({ remoteTypes: ['mail.send'] })] };
    const context = await core.NestFactory.createApplicationContext(root, { logger: false, abortOnError: false });
    try {
      const { id } = await context.get(queue.QueueService).enqueue({ type: 'mail.send' });
      expect(context.get(StorageAdapter).capabilities.kind).toBe('redis');
      expect(await redis.server.do('EXISTS', `{orchd}:j:${id}`)).toBe(1);
    } finally {
      await context.close();
    }
  });
});
