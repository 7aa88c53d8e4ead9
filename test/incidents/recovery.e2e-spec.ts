// Set ORCHD_SCREENSHOTS to a directory to see the page.
import { expect, it } from '@jest/globals';
import { join } from 'node:path';
import type { StatsDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';

const ADDRESS = /^http:\S+(?=\n)/m;
const orchd = new ServiceFixture();

describeWith([CHROMIUM], 'the headline after an outage', () => {
  const { open } = new BrowserFixture();

  it('reports the recovery, and runs the retries but no job that waits on purpose', async () => {
    const mailer = orchd.launchBare({ command: [process.execPath, join(import.meta.dirname, 'mailer.mjs')], flags: [] });
    await eventually('the address', () => Promise.resolve(ADDRESS.test(mailer.stdout)));
    const [url] = ADDRESS.exec(mailer.stdout)!;
    async function add(length: number, job: object = {}): Promise<void> {
      const body = JSON.stringify({ jobs: Array.from({ length }, () => ({ type: 'mail', ...job })) });
      expect((await fetch(`${url}/jobs/batch`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).ok).toBe(true);
    }
    const settled = (done: number, delayed: number) =>
      eventually(`${done} done and ${delayed} delayed jobs`, async () => {
        const stats = (await (await fetch(`${url}/stats`)).json()) as StatsDto;
        return stats.done === done && stats.delayed === delayed;
      });

    await Promise.all([add(20), add(1, { delay_ms: 3_600_000 }), add(1, { payload: 'sleep' }), add(1, { payload: 'signal' })]);
    await settled(0, 23);
    const { page, complaints } = await open(`${url}/dashboard`);
    await page.locator('h1', { hasText: 'mail has been failing' }).waitFor();

    await add(1, { type: 'fix' });
    await settled(1, 23);
    await add(12);
    const text = 'Its last 12 runs succeeded. 20 jobs await a retry. If the cause is fixed, run them now.';
    await page.locator('.first', { hasText: text }).waitFor();
    if (process.env.ORCHD_SCREENSHOTS) await page.screenshot({ path: join(process.env.ORCHD_SCREENSHOTS, 'a type recovers.png') });
    expect(await page.locator('.first button').allInnerTexts()).toEqual(['Run now…']);
    expect(await page.title()).toBe('orchd');
    const top = orchd.launchBare({ flags: ['top'], env: { ORCHD_URL: url } });
    await top.exited;
    expect(top.stdout).toContain(`mail has stopped failing\n  ${text}`);
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^orchd_failing_runs_ratio\{.*"mail".*\} 0.58/m);

    await page.click('text=Run now…');
    await page.locator('dialog button', { hasText: '20 jobs' }).click();
    await page.locator('h1', { hasText: 'All queues are keeping up' }).waitFor();
    await settled(33, 3);
    expect(complaints).toEqual([]);
  });
});
