import { afterAll, beforeAll, it, expect, jest } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { command, describeWith, JobClient, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

jest.setTimeout(300_000);

const ROOT = join(import.meta.dirname, '../..');
const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { scripts: { start: string } };
const readme = new Guide('../README.md').section('Getting started');
const orchd = new ServiceFixture();

/** Starts the service, and runs the README's requests. The shell executes npm's script itself, so that the test can kill the service. */
async function expectToWork(storage: string, start: string): Promise<void> {
  const service = await orchd
    .launchBare({
      command: ['sh', '-c', start.replace('npm start', `exec ${scripts.start}`)],
      flags: [],
      cwd: ROOT,
      env: { ORCHD_PORT: '0', ORCHD_DATA_DIR: orchd.folder(), ORCHD_RETRY_BASE_MS: '0', ORCHD_MAX_ATTEMPTS: '100' },
    })
    .ready();
  const outputs = [];
  for (const line of readme.text.match(/^ {4}curl .*/gm)!) {
    const { stdout } = await promisify(execFile)('sh', ['-c', line.replace('8080', String(service.port))]);
    outputs.push(JSON.parse(stdout) as { id: string });
  }
  expect(outputs).toMatchObject([{ id: expect.any(String) }, { jobs: 1 }, { status: 'ok' }]);
  await new JobClient(service).reached(outputs[0]!.id, 'done');
  expect(service.log).toContainEqual(expect.objectContaining({ storage }));
  expect((await service.call('GET', readme.quote(/<http:\/\/localhost:8080(.*?)>/))).status).toBe(200);
}

describeWith([command('curl')], "the README's commands for the service", () => {
  it('work on the write-ahead log', () => expectToWork('wal', readme.quote(/`npm install && (npm start)`/)));

  describeWith([REDIS], 'with Redis', () => {
    const redis = new RedisFixture();
    it('work', () => expectToWork('redis', readme.quote(/(ORCHD_STORAGE=redis .*)/).replace('6379', String(redis.server.port))));
  });

  describePostgres('with PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    it('work', () => expectToWork('postgres', readme.quote(/(ORCHD_STORAGE=postgres .*)/).replace('localhost', `$&:${server.port}`)));
  });
});
