import { parseRedisUrl } from './redis-url.js';

const PLAIN = { sentinelName: null, tls: false, username: null, password: null, db: 0, options: {}, warnings: [] };

describe('parseRedisUrl', () => {
  it.each([
    ['redis://localhost', { ...PLAIN, seeds: [{ host: 'localhost', port: 6379 }] }],
    ['redis://10.0.0.1:7000/', { ...PLAIN, seeds: [{ host: '10.0.0.1', port: 7000 }] }],
    ['rediss://h:1/3', { ...PLAIN, tls: true, db: 3, seeds: [{ host: 'h', port: 1 }] }],
    ['valkeys://h:1?sslmode=no-verify', { ...PLAIN, tls: true, skipsVerification: true, seeds: [{ host: 'h', port: 1 }] }],
    ['redis://[::1]:7000', { ...PLAIN, seeds: [{ host: '::1', port: 7000 }] }],
    ['redis://:p%40ss@h', { ...PLAIN, password: 'p@ss', seeds: [{ host: 'h', port: 6379 }] }],
    ['redis://me:a:b@h', { ...PLAIN, username: 'me', password: 'a:b', seeds: [{ host: 'h', port: 6379 }] }],
    [
      'redis://a:7000,b,c:7002',
      {
        ...PLAIN,
        seeds: [
          { host: 'a', port: 7000 },
          { host: 'b', port: 6379 },
          { host: 'c', port: 7002 },
        ],
      },
    ],
    [
      'redis+sentinel://s1,s2:26380/main/2',
      {
        ...PLAIN,
        sentinelName: 'main',
        db: 2,
        seeds: [
          { host: 's1', port: 26_379 },
          { host: 's2', port: 26_380 },
        ],
      },
    ],
  ])('reads %s', (url, target) => {
    expect(parseRedisUrl(url)).toEqual(target);
  });

  it.each([
    '',
    'http://h',
    'redis:h',
    'redis://',
    'redis://h:0',
    'redis://h:70000',
    'redis://h:x',
    'redis://a,,b',
    'redis://h/x',
    'redis://h/1/2',
  ])('rejects %j', (url) => {
    expect(() => parseRedisUrl(url)).toThrow(expect.objectContaining({ code: 'invalid_argument', field: 'redisUrl' }));
  });

  it.each([
    ['redis://h?family=6', { seeds: [{ host: 'h', port: 6379 }], options: { family: 6 } }],
    ['redis://h:1/2?family=0&keepAlive=5000&noDelay=false', { db: 2, options: { family: 0, keepAlive: 5000, noDelay: false } }],
    ['redis://h/?db=3&username=me&password=a/b@c&tls=true', { db: 3, username: 'me', password: 'a/b@c', tls: true }],
    ['redis://:pa?ss@h?family=4', { password: 'pa?ss', options: { family: 4 } }],
    ['redis+sentinel://s/main?sentinelPassword=x', { sentinelName: 'main', options: { sentinelPassword: 'x' } }],
  ])('applies the query of %s', (url, target) => {
    expect(parseRedisUrl(url)).toMatchObject({ ...target, warnings: [] });
  });

  it('warns about each parameter that has no effect, without its value', () => {
    const target = parseRedisUrl('rediss://:first@h/0?db=1&password=s3cret&tls=false&keyPrefix=app&maxRetriesPerRequest=3&s3cret@h');
    expect(target).toMatchObject({ db: 0, password: 'first', tls: true });
    expect(target.warnings).toEqual([
      'The parameter db in the Redis URL has no effect: the URL already specifies it',
      'The parameter password in the Redis URL has no effect: the URL already specifies it',
      'The parameter tls in the Redis URL has no effect: rediss:// always uses TLS',
      'The parameter keyPrefix in the Redis URL has no effect on orchd: set ORCHD_REDIS_PREFIX instead',
      'The parameter maxRetriesPerRequest in the Redis URL has no effect on orchd',
      'The parameter with an invalid name in the Redis URL has no effect on orchd',
    ]);
  });

  it.each(['family', 'db', 'tls'])('rejects an invalid value of the parameter %s', (name) => {
    expect(() => parseRedisUrl(`redis://h?${name}=x`)).toThrow(`redisUrl: the query parameter ${name} must be`);
  });

  it.each(['no-verify', 'require', 'verify-full'])(
    'rejects sslmode=%s without TLS, which would send the password in plain text',
    (mode) => {
      expect(() => parseRedisUrl(`redis://:s3cret@h?sslmode=${mode}`)).toThrow('redisUrl: has sslmode, but no TLS: use rediss://');
      expect(parseRedisUrl(`redis://h?sslmode=${mode}&tls=true`).tls).toBe(true);
    },
  );

  it('rejects Sentinels without the name of their master', () => {
    expect(() => parseRedisUrl('redis+sentinel://h')).toThrow(expect.objectContaining({ field: 'redisUrl' }));
  });

  it.each(['p@ss/word', 'p/ss', '12/34', 'a@b/c?d'])('suggests percent-encoding for the password %s', (password) => {
    for (const user of ['', 'me']) expect(() => parseRedisUrl(`redis://${user}:${password}@h:6379/2`)).toThrow('%2F');
  });

  it('never shows the password', () => {
    for (const url of [
      'redis://:s3cret@h:x',
      'redis://:s3cret%@h',
      'http://:s3cret@h',
      'redis://:s3cret/pa55@h',
      'redis://:pa55/s3cret@h',
      'redis+sentinel://me:55/s3cret@h/main',
      'redis+sentinel://me:55/s3cret@h',
    ]) {
      expect(() => parseRedisUrl(url)).toThrow(expect.objectContaining({ message: expect.not.stringContaining('s3cret') }));
    }
  });
});
