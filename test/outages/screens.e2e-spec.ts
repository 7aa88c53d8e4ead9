import { expect, it, jest } from '@jest/globals';
import type { ProcessListDto } from 'orchd/api';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

jest.setTimeout(300_000);

const ALL_CLEAR = 'All queues are keeping up';
const CLEAR_SCREEN = '\u001b[H\u001b[J';
/** `orchd top` refreshes only in a terminal. */
const IN_A_TERMINAL = ['--import', 'data:text/javascript,process.stdout.isTTY=true'];

describeWith([REDIS, CHROMIUM], 'while the storage does not answer, and keeps its connections open', () => {
  const redis = new RedisFixture();
  const orchd = new ServiceFixture();
  const { open } = new BrowserFixture();

  it('the dashboard and orchd top withdraw their all-clear, and find no missing process afterwards', async () => {
    const [apiLink, workerLink] = [await TcpProxy.before(redis.server.port), await TcpProxy.before(redis.server.port)];
    try {
      const [api] = await Promise.all([
        orchd.start({ storage: 'redis', flags: ['--redis-url', apiLink.url, '--role', 'api'] }),
        orchd.start({ storage: 'redis', flags: ['--redis-url', workerLink.url] }),
      ]);
      await api.post('/jobs', { work_ms: 0 });
      const top = orchd.launchBare({ flags: ['top'], nodeFlags: IN_A_TERMINAL, env: { ORCHD_URL: api.url } });
      const screen = () => top.stdout.split(CLEAR_SCREEN).at(-1)!;
      const { page } = await open(`${api.url}/dashboard`);
      const allClear = page.locator('h1', { hasText: ALL_CLEAR });
      await allClear.waitFor();
      await eventually('the all-clear of top', () => screen().includes(ALL_CLEAR));

      for (const link of [apiLink, workerLink]) link.hold(() => true);
      const frozenAt = Date.now();
      await allClear.waitFor({ state: 'detached' });
      await eventually('the warning of top', () => /^(Some data could not be loaded|orchd is not accepting jobs).*WAITING/s.test(screen()));
      await eventually('the last heartbeat is overdue', () => Date.now() - frozenAt > 20_000);

      // The API reconnects first, so the worker cannot have sent a heartbeat.
      await apiLink.deliver();
      const list = () => api.call<ProcessListDto>('GET', '/processes');
      await eventually('the list of processes', async () => (await list()).status === 200);
      expect((await list()).body.processes).toMatchObject([{ state: 'alive' }]);
      await workerLink.deliver();
      await allClear.waitFor();
      await eventually('the next all-clear of top', () => screen().includes(ALL_CLEAR));
      expect(top.stdout).not.toMatch(/missing/i);
    } finally {
      await Promise.all([apiLink.close(), workerLink.close()]);
    }
  });
});
