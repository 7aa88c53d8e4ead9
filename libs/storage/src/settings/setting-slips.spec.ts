import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { checkPostgresUrl } from '../adapters/postgres/postgres-options.js';
import { parseRedisUrl } from '../adapters/redis/connection/redis-url.js';
import { streamUrl } from '../adapters/remote/stream-url.js';
import { WalStorageAdapter } from '../adapters/wal/index.js';
import { backup, salvage } from '../adapters/wal/wal-tools.js';
import { createStorage } from '../storage.factory.js';
import { checkExpanded } from './setting-slips.js';

describe.each<[string, (url: string) => unknown]>([
  ['redis', parseRedisUrl],
  ['postgres', checkPostgresUrl],
  ['http', streamUrl],
])('a rejected %s URL', (scheme, parse) => {
  it.each(['${PRIVATE}', '$PRIVATE', `${scheme}://db:\${PRIVATE:-1}`, `${scheme}://db:$(PRIVATE)`])(
    'reports the variable in %s, without its name',
    (url) => {
      expect(() => parse(url)).toThrow(/^(?!.*PRIVATE).*not expanded/);
    },
  );

  it('reports no variable if it has none', () => expect(() => parse(`${scheme}://db:port`)).toThrow(/^(?!.*expanded)/));
});

it('accepts a password that looks like a variable', () => {
  expect(parseRedisUrl('redis://:${odd}@db').password).toBe('${odd}');
});

describe('a path that no shell has expanded', () => {
  it.each(['~', '~/data', '~ada/data', '$HOME/x', '${HOME}/x', '$(HOME)/x', '/srv/jobs-$USER', '%APPDATA%\\jobs', '%CD%', '$env:TEMP'])(
    'is rejected: %s',
    (path) => expect(() => checkExpanded('dir', path)).toThrow('not expanded'),
  );

  it.each(['data~', './~/data', 'C:\\PROGRA~1\\jobs', '/mnt/c$/jobs', '/srv/my%20app%20jobs', '/srv/M%C3%BCller%20AG'])(
    'is not seen in %s',
    (path) => {
      expect(() => checkExpanded('dir', path)).not.toThrow();
    },
  );

  it('is rejected by everything that would create it', async () => {
    expect(() => new WalStorageAdapter({ dir: '~/jobs' })).toThrow('not expanded');
    await expect(createStorage({ dataDir: '~/jobs' })).rejects.toThrow(/^ORCHD_DATA_DIR: .*not expanded/);
    for (const copy of [backup, salvage]) await expect(copy('data', '~/copy')).rejects.toThrow(/^to: .*not expanded/);
  });

  it('is accepted if the directory exists', () => {
    const parent = mkdtempSync(join(tmpdir(), 'orchd-paths-'));
    mkdirSync(join(parent, '$HOME'));
    expect(() => checkExpanded('dir', join(parent, '$HOME', 'jobs'))).not.toThrow();
    rmSync(parent, { recursive: true });
  });
});

it.each(['sslMode=require', 'ssl-mode=verify-full', 'sslmod=require', 'tls=true'])(
  'rejects %s, with which PostgreSQL would not use TLS',
  (query) => {
    expect(() => checkPostgresUrl(`postgres://db/jobs?${query}`)).toThrow('Write sslmode');
    expect(() => checkPostgresUrl(`postgres://db/jobs?${query}&sslmode=require`)).not.toThrow();
  },
);

it.each(['tls=false', 'sslMode=disable', 'ssl-mode=DISABLED'])('accepts %s, which asks PostgreSQL for no TLS', (query) => {
  expect(() => checkPostgresUrl(`postgres://db/jobs?${query}`)).not.toThrow();
});
