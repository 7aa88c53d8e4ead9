import { expect, it } from '@jest/globals';
import type { JobDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, JobClient, ServiceFixture } from '../harness/index.js';

const DYING = { type: 'simulated', payload: { work_ms: 0, fail_prob: 1 }, max_attempts: 1 };
const orchd = new ServiceFixture();

describeWith([CHROMIUM], 'a dashboard that shows an outdated job', () => {
  const { open } = new BrowserFixture();

  async function openWithDeadJob(hash: string) {
    const service = await orchd.start();
    const jobs = new JobClient(service);
    await jobs.reached(await jobs.accepted({ ...DYING, id: 'a' }), 'dead');
    await service.post('/queues/default/pause');
    return { service, jobs, ...(await open(`${service.url}/dashboard#/${hash}`)) };
  }

  it('skips a ticked row whose job was retried, even after the row has been refreshed', async () => {
    const { service, jobs, page } = await openWithDeadJob('jobs');
    await page.getByLabel('Select simulated a').check();
    await service.post('/jobs/a/retry');
    await page.locator('table.jobs td.text', { hasText: /paused/i }).waitFor();
    await page.click('text=Delete…');
    await page.click('dialog >> text="Delete 1 job"');
    await page.locator('text=Deleted 0 jobs. Skipped 1 job that changed in the meantime.').waitFor();
    expect(await jobs.get('a')).toMatchObject({ state: 'ready' });
  });

  it("keeps a colleague's payload, reports a save without a retry, and closes the form when the address changes", async () => {
    const { service, jobs, page } = await openWithDeadJob('jobs?job=a');
    const save = async (before: () => Promise<unknown>, message: string) => {
      await page.click('text=Edit and retry…');
      await page.locator('dialog h1', { hasText: 'Edit and retry simulated a' }).waitFor();
      await page.fill('[name=payload]', '{"work_ms":2}');
      await before();
      await page.click('text=Save and retry');
      await page.locator('dialog .wrong', { hasText: message }).waitFor();
    };
    await save(() => service.call('PATCH', '/jobs/a', { json: { payload: { work_ms: 1 } } }), 'The payload has been changed');
    expect(await jobs.get('a')).toMatchObject({ state: 'dead', payload: { work_ms: 1 } });
    await page.keyboard.press('Escape');
    const retryFirst = () => page.route('**/retry?*', (route) => service.post('/jobs/a/retry').then(() => route.continue()));
    await save(retryFirst, 'The payload was saved, but the retry failed: job a is now ready');
    await page.goto(`${service.url}/dashboard#/queues`);
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
  });

  it('closes a confirmation when the token is rejected, and does not reopen it after the next sign-in', async () => {
    const { jobs, page } = await openWithDeadJob('jobs?job=a');
    await page.click('article.job >> text=Delete…');
    await page.locator('dialog[open]').waitFor();
    const isApi = ({ pathname }: URL) => !pathname.startsWith('/dashboard');
    await page.route(isApi, (route) => route.fulfill({ status: 401, json: { code: 'unauthorized', message: 'The token is wrong.' } }));
    await page.locator('[name=token]').waitFor();
    expect(await page.locator('dialog[open]').count()).toBe(0);
    await page.unroute(isApi);
    await page.fill('[name=token]', 'another');
    await page.keyboard.press('Enter');
    await page.locator('article.job').waitFor();
    expect(await page.locator('dialog[open]').count()).toBe(0);
    expect(await jobs.get('a')).toMatchObject({ state: 'dead' });
  });

  it('reports the conflict of a schedule form that was closed while it was saving', async () => {
    const service = await orchd.start();
    const put = (cron: string) => service.call('PUT', '/schedules/report', { json: { type: 'simulated', payload: {}, cron } });
    await put('@yearly');
    const { page } = await open(`${service.url}/dashboard#/schedules`);
    await page.click('text=Edit…');
    await page.fill('[name=when]', '@weekly');
    await put('@monthly');
    await page.route('**/schedules/report', async (route) => {
      await page.keyboard.press('Escape');
      await page.locator('dialog form').waitFor({ state: 'detached' });
      await route.continue();
    });
    await page.click('text=Save schedule');
    await page.locator('#say', { hasText: 'report' }).waitFor();
    expect(await page.innerText('#say')).not.toContain('Saved');
  });

  it('links to the copy of a job that has already been run again with another payload', async () => {
    const service = await orchd.start();
    const jobs = new JobClient(service);
    await jobs.reached(await jobs.accepted({ id: 'a', type: 'simulated', payload: { work_ms: 0 } }), 'done');
    const { id: copy } = (await service.post<JobDto>('/jobs/a/start-over', { done: true })).body;
    const rejected = await service.post('/jobs/a/start-over', { done: true, payload: { work_ms: 1 } });
    expect(rejected).toMatchObject({ status: 409, body: { message: expect.stringContaining(`Its copy is job ${copy}`) } });
    const { page } = await open(`${service.url}/dashboard#/jobs?job=a`);
    await page.click('text=Run again…');
    await page.fill('[name=payload]', '{"work_ms":1}');
    await page.click('dialog .main');
    await page.click('dialog >> text=Open its copy');
    await page.locator('article.job p.m', { hasText: copy }).waitFor();
    expect(await page.locator('dialog[open]').count()).toBe(0);
  });
});
