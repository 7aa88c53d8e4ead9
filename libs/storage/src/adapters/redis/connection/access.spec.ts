import { copyFileSync } from 'node:fs';
import type { RedisAccess } from '../../../settings/storage.settings.js';
import { Certificates, SERVER_NAME } from './certificates.fixture.js';
import { accessOptions } from './access.js';

describe('Redis access options', () => {
  let certificates: Certificates;
  let client: RedisAccess;

  beforeAll(() => {
    certificates = new Certificates();
    client = { redisCert: certificates.file('client.crt'), redisKey: certificates.file('client.key') };
  });

  afterAll(() => certificates.remove());

  it('accept certificates as files or as strings, even on one line', () => {
    const [ca, cert, key] = [certificates.ca, client.redisCert!, client.redisKey!].map((file) => certificates.read(file));
    const tls = { ca, cert, key, servername: SERVER_NAME };
    expect(accessOptions('rediss://h', { ...client, redisCa: certificates.ca, redisTlsName: SERVER_NAME })()).toEqual({ tls });
    const texts = { redisCa: ca!, redisCert: cert!, redisKey: key!.replaceAll('\n', '\\n'), redisTlsName: SERVER_NAME };
    expect(accessOptions('rediss://h', texts)()).toEqual({ tls });
  });

  it('give each new connection the certificate that is currently in the file', () => {
    const file = certificates.other(certificates.read(certificates.ca));
    const options = accessOptions('rediss://h', { redisCa: file });
    copyFileSync(certificates.file('server.crt'), file);
    expect(options().tls).toHaveProperty('ca', certificates.read(certificates.file('server.crt')));
  });

  it('give the Sentinels their own credentials and TLS settings', () => {
    const access = { redisSentinelUser: 'watcher', redisSentinelPassword: 'pw', redisSentinelTls: true, redisCa: certificates.ca };
    const sentinelTLS = { ca: certificates.read(certificates.ca) };
    const own = { sentinelUsername: 'watcher', sentinelPassword: 'pw', sentinelTLS };
    expect(accessOptions('redis+sentinel://h/jobs', access)()).toEqual(own);
    expect(accessOptions('rediss+sentinel://h/jobs', access)()).toEqual({ ...own, tls: sentinelTLS });
    expect(accessOptions('rediss+sentinel://h/jobs', {})()).toEqual({ tls: {} });
  });

  it.each<[string, string, () => RedisAccess]>([
    ['ORCHD_REDIS_CA', 'rediss://h', () => ({ redisCa: '/nowhere/ca.crt' })],
    ['ORCHD_REDIS_CA', 'rediss://h', () => ({ redisCa: client.redisKey! })],
    ['ORCHD_REDIS_KEY', 'rediss://h', () => ({ ...client, redisKey: client.redisCert! })],
    ['ORCHD_REDIS_KEY', 'rediss://h', () => ({ ...client, redisKey: certificates.file('server.key') })],
    ['ORCHD_REDIS_KEY', 'rediss://h', () => ({ redisCert: client.redisCert! })],
    ['ORCHD_REDIS_CERT', 'rediss://h', () => ({ redisKey: client.redisKey! })],
    ['ORCHD_REDIS_URL', 'redis://h', () => ({ redisCa: certificates.ca })],
    ['ORCHD_REDIS_SENTINEL_*', 'redis://h', () => ({ redisSentinelPassword: 'pw' })],
  ])('are rejected if they cannot work, with the field %s for %s', (field, url, access) => {
    expect(() => accessOptions(url, access())).toThrow(expect.objectContaining({ code: 'invalid_argument', field }));
  });
});
