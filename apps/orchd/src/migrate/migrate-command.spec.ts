import { describe, expect, it } from '@jest/globals';
import { homedir } from 'node:os';
import { readMigration, summary } from './migrate-command.js';

describe('the flags of orchd migrate', () => {
  it.each([
    ['redis:redis://h:1', { storage: 'redis', redisUrl: 'redis://h:1' }],
    ['redis://h:1/2', { storage: 'redis', redisUrl: 'redis://h:1/2' }],
    ['valkeys://h', { storage: 'redis', redisUrl: 'valkeys://h' }],
    ['rediss://u:p@h', { storage: 'redis', redisUrl: 'rediss://u:p@h' }],
    ['redis+sentinel://h/m', { storage: 'redis', redisUrl: 'redis+sentinel://h/m' }],
    ['wal:~/jobs', { storage: 'wal', dataDir: `${homedir()}/jobs` }],
    ['redis:', { storage: 'redis' }],
    ['postgres:postgres://h/db', { storage: 'postgres', postgresUrl: 'postgres://h/db' }],
    ['postgresql://u:p@h/db', { storage: 'postgres', postgresUrl: 'postgresql://u:p@h/db' }],
    ['postgres:', { storage: 'postgres' }],
    ['wal:./new', { storage: 'wal', dataDir: './new' }],
  ])('accept %s as a source and as a target', (text, to) => {
    expect(readMigration({ from: text, unmark: true })).toEqual({ from: to, force: false });
    expect(readMigration({ from: 'wal:a', to: text })).toEqual({ from: { storage: 'wal', dataDir: 'a' }, to, force: false });
  });

  it('apply a prefix or a schema to the storage of that kind, and to the target if both are', () => {
    const mixed = readMigration({ from: 'redis:', to: 'postgres:', redisPrefix: 'p', postgresSchema: 's' });
    expect(mixed).toMatchObject({ from: { redisPrefix: 'p' }, to: { postgresSchema: 's' } });
    const same = readMigration({ from: 'redis:', to: 'redis:', redisPrefix: 'new', fromRedisPrefix: 'old' });
    expect(same).toMatchObject({ from: { redisPrefix: 'old' }, to: { redisPrefix: 'new' } });
  });

  it('accept a prefix and --force', () => {
    const migration = readMigration({ from: 'wal:a', to: 'redis:', redisPrefix: 'p', force: true });
    expect(migration).toEqual({ from: { storage: 'wal', dataDir: 'a' }, to: { storage: 'redis', redisPrefix: 'p' }, force: true });
    expect(readMigration({ from: 'wal:a', to: 'redis:', force: 'off' })).toMatchObject({ force: false });
  });

  it.each([
    [{ to: 'redis:' }, '--from must be wal:DIR'],
    [{ from: 'wal:', to: 'redis:' }, '--from must be wal:DIR'],
    [{ from: 'mysql://u:secret@h', to: 'wal:a' }, '--from must be wal:DIR'],
    [{ from: 'postgres://u:secret@h', to: 'wal:a', fromRedisPrefix: 'p' }, 'requires a Redis source'],
    [{ from: 'wal:a', to: 'wal:b', unmark: true as const }, 'cannot be combined'],
    [{ from: 'wal:a' }, '--to must be'],
    [{ from: 'wal:a', to: 'memory' }, 'jobs in memory would be lost'],
    [{ from: 'wal:a', to: 'http://u:secret@h' }, '--to must be'],
    [{ from: 'wal:a', to: 'postgres:', redisPrefix: 'p' }, 'requires a Redis target'],
    [{ from: 'wal:a', to: 'wal:b', force: 'false' }, '--force must be on or off'],
  ])('reject %j without repeating a password', (flags, problem) => {
    expect(() => readMigration(flags)).toThrow(problem);
    expect(() => readMigration(flags)).not.toThrow('secret');
  });
});

it('the summary counts the jobs that were moved, were already present and could not be moved', () => {
  const report = { to: 'redis://h (prefix p)', durability: 'fsync', total: 9, imported: 6, present: 2, taken: ['x'] } as const;
  expect(summary('wal:d', report)).toBe('wal:d -> redis://h (prefix p): 9 jobs, 6 moved, 2 already present, 1 not moved; durability fsync');
});
