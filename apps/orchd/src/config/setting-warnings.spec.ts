import { describe, expect, it } from '@jest/globals';
import { readSettings } from './read-settings.js';
import { SETTING_TABLE } from './setting-table.js';
import type { Settings } from './settings.js';

describe('a setting that has no effect', () => {
  const TOKEN = 'hunter2hunter2hunter2';
  const warnings = (line: string, environment: NodeJS.ProcessEnv): readonly string[] => {
    const command = readSettings(line.split(' ').filter(Boolean), environment);
    return command.kind === 'run' ? command.warnings : [JSON.stringify(command), 'did not start'];
  };

  it.each([
    ['--storage wal', { ORCHD_POSTGRES_URL: 'postgres://me:hunter2@h/db' }, /^ORCHD_POSTGRES_URL .*storage is wal.*--storage postgres/],
    ['--storage postgres --redis-prefix p', {}, /^--redis-prefix .*--storage redis/],
    ['--storage memory --fsync never', {}, /^--fsync .*--storage wal/],
    ['--storage redis', { ORCHD_DATA_DIR: '/jobs' }, /^ORCHD_DATA_DIR .*--storage wal/],
    ['--role api --queues mail', {}, /^--queues .*role api/],
    ['--role api', { ORCHD_KEEP_DEAD_MS: '1d' }, /^ORCHD_KEEP_DEAD_MS .*role api/],
    ['--role worker --max-attempts 3', {}, /^--max-attempts .*other processes enqueue/],
    ['--queues a:1,b:2 --workers 8', {}, /^--workers .*its own number/],
    ['--threads 17', {}, /^--threads .*fewer workers/],
    ['--health-check off --hb-timeout-ms 1s', {}, /^--hb-timeout-ms .*--health-check is off/],
    ['--retry-base-ms 2h', {}, /^--retry-base-ms .*--retry-cap-ms/],
    ['--workers 2', { ORCHD_WORKERS: '3' }, /^ORCHD_WORKERS .*--workers overrides/],
    [`--api-token ${TOKEN}`, { ORCHD_API_TOKEN_FILE: '/nowhere' }, /^ORCHD_API_TOKEN_FILE .*overrides/],
    ['--api-token=', { ORCHD_API_TOKEN: TOKEN }, /^ORCHD_API_TOKEN .*overrides/],
    ['--queues a --max-active a:2,b:2', {}, /^--max-active .*no effect on b,/],
    ['--queues a --queues b', {}, /^--queues is given 2 times/],
    ['--role worker', { ORCHD_API_TOKEN: '' }, /^ORCHD_API_TOKEN .*empty/],
    ['--storage redis', { ORCHD_REDIS_URL: 'redis://host', ORCHD_REDIS_URL_FILE: '/nowhere' }, /^ORCHD_REDIS_URL_FILE .*not exist/],
    ['--role worker', { ORCHD_API_TOKEN_FILE: '' }, /^ORCHD_API_TOKEN_FILE .*empty/],
    ['--handlers=', {}, /^--handlers .*empty/],
    ['--lock-wait 30', {}, /^--lock-wait .*milliseconds; write 30s/],
  ])('gets one warning without any secret: %s %j', (line, environment, expected) => {
    expect(warnings(line, environment)).toEqual([expect.stringMatching(expected)]);
    expect(warnings(line, environment).join()).not.toContain('hunter2');
  });

  it.each([
    ['--storage redis --redis-prefix p --role api --max-attempts 3', {}],
    ['--queues a:1@10/1000,b --workers 8 --threads 9 --lock-wait 0', {}],
    ['--http-allow api_server:8000,*.my_stack', { ORCHD_REDACT: '"password, card.number"' }],
    ['--workers 2 --workers 2', { ORCHD_WORKERS: '2' }],
    ['--storage redis', { ORCHD_DATA_DIR: '/data' }],
    ['--port 1', { ORCHD_PORT: 'tcp://10.0.0.1:80' }],
  ])('is not reported for: %s %j', (line, environment) => {
    expect(warnings(line, environment)).toEqual([]);
  });

  it.each(Object.values(SETTING_TABLE).filter(({ flag }) => /^(redis|postgres|wal)-/.test(flag)))('may be --$flag', ({ caveats = [] }) => {
    expect(caveats[0]?.({ storage: 'memory' } as Settings, 'x')).toContain('the storage is memory');
  });
});
