import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { Certificates, SERVER_NAME } from '../../libs/storage/src/adapters/redis/connection/certificates.fixture.js';
import { freePort } from '../../libs/storage/src/free-port.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { command, describeWith, ServiceFixture } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';

describeWith([REDIS, command('openssl')], 'a Redis that requires client certificates', () => {
  const orchd = new ServiceFixture();
  let certificates: Certificates;
  let port: number;
  let server: RedisServer;

  beforeAll(async () => {
    certificates = new Certificates();
    port = await freePort();
    const settings = certificates.serverSettings(port).flatMap(([name, value]) => [`--${name}`, value]);
    server = await RedisServer.start('--requirepass', 'of-the-master', ...settings);
  });

  afterAll(async () => {
    await server.stop();
    certificates.remove();
  });

  const secrets = (): NodeJS.ProcessEnv => ({
    ORCHD_REDIS_CA_FILE: certificates.ca,
    ORCHD_REDIS_CERT_FILE: certificates.file('client.crt'),
    ORCHD_REDIS_KEY: certificates.read(certificates.file('client.key')).replaceAll('\n', '\\n'),
    ORCHD_REDIS_TLS_NAME: SERVER_NAME,
  });

  it('accepts a service that has a client certificate', async () => {
    const env = { ...secrets(), ORCHD_REDIS_URL: `rediss://:of-the-master@127.0.0.1:${port}` };
    const service = await orchd.start({ storage: 'redis', env });
    expect((await service.post('/jobs', { work_ms: 1 })).status).toBe(201);
  });

  it('is found through Sentinels that use TLS and their own password', async () => {
    const sentinelPort = await freePort();
    const settings = certificates.serverSettings(sentinelPort).map((setting) => setting.join(' '));
    const monitor = [`sentinel monitor jobs 127.0.0.1 ${port} 1`, 'sentinel auth-pass jobs of-the-master', 'requirepass of-the-sentinel'];
    const sentinel = await RedisServer.startSentinel(...settings, ...monitor);
    try {
      const env = {
        ...secrets(),
        ORCHD_REDIS_URL: `rediss+sentinel://:of-the-master@127.0.0.1:${sentinelPort}/jobs`,
        ORCHD_REDIS_SENTINEL_PASSWORD_FILE: certificates.other('of-the-sentinel\n'),
        ORCHD_REDIS_SENTINEL_TLS: 'on',
      };
      const service = await orchd.start({ storage: 'redis', env });
      expect((await service.post('/jobs', { work_ms: 1 })).status).toBe(201);
    } finally {
      await sentinel.stop();
    }
  });

  it('is not contacted if the certificate or its key is missing', async () => {
    const env = { ...secrets(), ORCHD_REDIS_URL: `rediss://127.0.0.1:${port}`, ORCHD_REDIS_KEY: '' };
    const service = orchd.launch({ storage: 'redis', env });
    expect((await service.exited).code).toBe(78);
    expect(service.stderr).toBe('orchd: ORCHD_REDIS_KEY: is missing: a certificate and its key must be set together\n');
  });
});
