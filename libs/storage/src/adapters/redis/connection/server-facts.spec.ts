import { OrchdError } from '../../../contract/index.js';
import { assertNoEviction, durabilityOf, readSettings, UnfitServerError } from './server-facts.js';

const CONFIG = ['appendonly', 'yes', 'appendfsync', 'always', 'no-appendfsync-on-rewrite', 'no', 'maxmemory-policy', 'noeviction'];

function refusal(message: string): OrchdError {
  const cause = Object.assign(new Error(message), { name: 'ReplyError' });
  return new OrchdError('storage_unavailable', message, { cause });
}

/** A server with these replies. Null means that CONFIG is denied. */
function server(config: readonly string[] | null, info = ''): { asked: string[]; call(command: string): Promise<unknown> } {
  const asked: string[] = [];
  return {
    asked,
    call(command, ...args: string[]) {
      asked.push(command === 'info' ? `info ${args.join(' ')}` : command);
      if (command === 'info') return Promise.resolve(info);
      return config === null ? Promise.reject(refusal('NOPERM no permission')) : Promise.resolve(config);
    },
  };
}

describe('the durability class of a Redis', () => {
  it.each([
    ['fsync', { appendonly: 'yes', appendfsync: 'always', 'no-appendfsync-on-rewrite': 'no' }],
    ['interval', { appendonly: 'yes', appendfsync: 'everysec', 'no-appendfsync-on-rewrite': 'no' }],
    ['os', { appendonly: 'yes', appendfsync: 'no', 'no-appendfsync-on-rewrite': 'no' }],
    ['os', { appendonly: 'yes', appendfsync: 'always', 'no-appendfsync-on-rewrite': 'yes' }],
    ['os', { appendonly: 'yes', appendfsync: 'everysec', 'no-appendfsync-on-rewrite': 'yes' }],
    ['memory', { appendonly: 'no', appendfsync: 'always', 'no-appendfsync-on-rewrite': 'no' }],
    ['memory', { appendonly: 'no' }],
    ['unknown', { appendonly: 'yes' }],
    ['unknown', {}],
  ])('is %s with %j', (durability, settings) => {
    expect(durabilityOf(new Map(Object.entries(settings)))).toBe(durability);
  });
});

describe('the settings of a Redis', () => {
  it('come from CONFIG alone if it returns all of them', async () => {
    const redis = server(CONFIG);
    const { settings, mayUseConfig } = await readSettings(redis, true);
    expect([durabilityOf(settings), mayUseConfig, redis.asked]).toEqual(['fsync', true, ['config']]);
  });

  it('come from INFO if CONFIG is denied, and CONFIG is not tried again', async () => {
    const redis = server(null, '# Memory\r\nmaxmemory_policy:allkeys-lru\r\n# Persistence\r\naof_enabled:1\r\n');
    const { settings, mayUseConfig } = await readSettings(redis, true);
    expect([durabilityOf(settings), mayUseConfig]).toEqual(['unknown', false]);
    expect(() => assertNoEviction(settings)).toThrow(UnfitServerError);
    await readSettings(redis, mayUseConfig);
    expect(redis.asked).toEqual(['config', 'info memory', 'info persistence', 'info memory', 'info persistence']);
  });

  it('come from INFO if CONFIG omits them', async () => {
    const { settings } = await readSettings(server(CONFIG.slice(0, 6), 'maxmemory_policy:allkeys-lfu\r\naof_enabled:0\r\n'), true);
    expect(durabilityOf(settings)).toBe('fsync');
    expect(() => assertNoEviction(settings)).toThrow(/allkeys-lfu/);
  });

  it('may stay unknown', async () => {
    const { settings } = await readSettings(server(null), true);
    expect(durabilityOf(settings)).toBe('unknown');
    assertNoEviction(settings);
  });
});
