import { expect, it } from '@jest/globals';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, JobClient, ServiceFixture } from '../harness/index.js';

const orchd = new ServiceFixture();
const NAMES = ['apple', 'birch', 'cedar', 'daisy', 'elder'];

const cutOff = (page: Page) => page.route('**/*', (route) => route.abort());

describeWith([CHROMIUM], 'a dashboard that follows the state', () => {
  const { open } = new BrowserFixture();

  it('reports an outage after a press that is never released, under one headline', async () => {
    const service = await orchd.start({ storage: 'memory' });
    const { page } = await open(`${service.url}/dashboard`);
    await page.getByRole('heading', { name: 'Ready for the first job' }).hover();
    await page.mouse.down();
    await cutOff(page);
    await page.getByRole('button', { name: 'Try now' }).waitFor();
    expect(await page.locator('h1:visible').allInnerTexts()).toEqual(['orchd is not responding']);
  });

  it('lists a new job, and offers the value of a search that has found nothing', async () => {
    const service = await orchd.start({ storage: 'memory', flags: ['--role', 'api'] });
    await service.post('/jobs', { type: 'mail', meta: { order: '4711' } });
    const { page } = await open(`${service.url}/dashboard#/jobs`);
    await page.locator('table.jobs').waitFor();
    await page.click('text=New job…');
    await page.fill('[name=type]', 'report');
    await page.click('dialog >> text="Enqueue"');
    await page.locator('table.jobs tr.open', { hasText: 'report' }).waitFor();

    for (const typed of ['Order: 4711', 'order 4711', '#4711']) {
      await page.fill('[name=text]', typed);
      await page.keyboard.press('Enter');
      await page.getByRole('button', { name: 'Search for “4711”' }).click();
      await page.locator('table.jobs', { hasText: 'order:4711' }).waitFor();
    }

    // Only the form puts an entry into a link that can be shared.
    await page.fill('[name=text]', 'order:4711');
    await page.keyboard.press('Enter');
    await page.locator('a.chip', { hasText: 'order:4711' }).waitFor();
    expect(page.url()).not.toContain('order');
    await page.click('text=More filters…');
    await page.click('dialog >> text="Show jobs"');
    await page.waitForURL(/#\/jobs\?meta=order%3A4711$/);
  });

  it('shows the largest groups of errors above the dead jobs, and the others on request', async () => {
    const service = await orchd.start({ storage: 'memory', flags: ['--remote-types', NAMES.join()] });
    const jobs = new JobClient(service);
    for (const type of NAMES) {
      const id = await jobs.accepted({ type, queue: 'remote', max_attempts: 1 });
      const { body } = await service.post<{ jobs: { epoch: number }[] }>('/work/claim', { queue: 'remote', types: [type] });
      await service.post('/work/nack', { id, epoch: body.jobs[0]!.epoch, message: 'it is broken' });
      await jobs.reached(id, 'dead');
    }
    const { page } = await open(`${service.url}/dashboard#/jobs?state=dead`);
    await page.getByText('5 different errors').waitFor();
    expect(await page.locator('.why li').count()).toBe(3);
    await page.getByRole('link', { name: 'Show all', exact: true }).click();
    await page.locator('.why li').nth(4).waitFor();
  });
});
