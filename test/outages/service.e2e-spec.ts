import { expect, it } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

/** This exceeds the timeout of a test, so a request that waits for the outage to expire fails its test. */
const WAIT = '1h';

describeWith([REDIS], 'while Redis restarts', () => {
  const redis = new RedisFixture();
  const orchd = new ServiceFixture();

  it('the service reports the outage at once, and answers a submission when Redis is back', async () => {
    const service = await orchd.start({ storage: 'redis', flags: ['--redis-url', redis.server.url, '--outage-wait-ms', WAIT] });
    await redis.server.kill();
    await eventually('it is not ready', async () => (await service.call('GET', '/readyz')).status === 503);
    const submission = service.post('/jobs', { work_ms: 0 });
    expect((await service.call('GET', '/metrics')).body).toMatch(/^orchd_storage_writable 0$/m);
    expect(await service.call('GET', '/stats')).toMatchObject({ status: 503, body: { code: 'storage_unavailable' } });
    await redis.server.begin();
    expect(await submission).toMatchObject({ status: 201 });
  });

  it('a script stays alive until its job is stored', async () => {
    const script = `
      require('orchd').createQueue().then(async (queue) => {
        console.log('open');
        await require('node:events').once(process.stdin.resume(), 'end');
        const enqueued = queue.enqueue({ type: 'mail' });
        setTimeout(() => console.log('waiting'), 500);
        console.log((await enqueued).created ? 'stored' : 'repeated');
        await queue.close();
      });`;
    const env = { ...process.env, ORCHD_STORAGE: 'redis', ORCHD_REDIS_URL: redis.server.url, ORCHD_OUTAGE_WAIT_MS: WAIT };
    const child = spawn(process.execPath, ['--eval', script], { cwd: fileURLToPath(new URL('../..', import.meta.url)), env });
    const closed = once(child, 'close');
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    async function printed(line: RegExp): Promise<void> {
      await eventually(`the line ${line.source}`, () => line.test(output) || child.stdout.closed);
      expect(output).toMatch(line);
    }
    try {
      await printed(/^open$/m);
      await redis.server.kill();
      // A write that is sent before the script notices the loss fails with `outcome_unknown` instead of waiting.
      await printed(/lost the connection to Redis/);
      child.stdin.end();
      await printed(/^waiting$/m);
      await redis.server.begin();
      expect(await closed).toEqual([0, null]);
      expect(output).toMatch(/^stored$/m);
    } finally {
      child.kill('SIGKILL');
    }
  });
});
