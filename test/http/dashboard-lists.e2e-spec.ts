import { expect, it, jest } from '@jest/globals';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, JobClient, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const orchd = new ServiceFixture();

it('finds an entry of meta that has a space after its colon on the command line', async () => {
  const service = await orchd.shared();
  await service.post('/jobs', { id: 'spaced', work_ms: 0, meta: { invoice: '17' } });
  expect((await orchd.command(service, 'jobs', 'list', '--meta', 'invoice: 17')).stdout).toContain('spaced');
});

describeWith([CHROMIUM], 'the lists of the dashboard', () => {
  const { open } = new BrowserFixture();

  it('reports that no process has workers, and that unticking a row leaves only this page selected', async () => {
    const service = await orchd.start({ storage: 'memory', flags: ['--role', 'api'] });
    const { page } = await open(`${service.url}/dashboard`);
    const headline = (title: string) => page.locator(`.first:has(h1:text("${title}")) p`).innerText();
    expect(await headline('Ready for the first job')).toContain('No process with workers is running');
    await service.post('/jobs/batch', { jobs: new Array(120).fill({ type: 'mail', delay_ms: 3_600_000 }) });
    expect(await headline('All queues are keeping up')).toContain('No process with workers is running');

    await page.goto(`${service.url}/dashboard#/jobs?state=delayed`);
    await page.check('thead input');
    await page.click('text=Select all 120 matching jobs');
    await page.locator('tbody input').first().uncheck();
    await page.locator('.picked >> text="49 selected, on this page only"').waitFor();
  });

  it("keeps searching after it has found a job's key, and accepts a space in an entry of meta", async () => {
    const service = await orchd.shared();
    const waiting = { work_ms: 0, delay_ms: 3_600_000 };
    const jobs = [
      { ...waiting, id: '0-old', meta: { order: 'k4711' } },
      ...new Array<object>(2500).fill(waiting),
      { ...waiting, dedupe_key: 'k4711' },
    ];
    await service.post('/jobs/batch', { jobs });
    const { page } = await open(`${service.url}/dashboard#/jobs`);
    // Each response covers one step, as on a large storage.
    await page.route(/[?&]text=/, (route) =>
      route.continue({
        url: route
          .request()
          .url()
          .replace(/patience_ms=\d+/, 'patience_ms=0'),
      }),
    );
    for (const [text, found] of Object.entries({ k4711: '2 jobs', 'order: k4711': '1 job' })) {
      await page.fill('[name=text]', text);
      await page.keyboard.press('Enter');
      await page.getByText(`${found} on this page`, { exact: true }).waitFor();
      expect(await page.innerText('tbody')).toContain('0-old');
    }
  });

  it('links a type to its jobs in the queue that the charts show', async () => {
    const service = await orchd.start({ storage: 'memory', flags: ['--queues', 'default,mail'] });
    const jobs = new JobClient(service);
    for (const queue of ['default', 'mail']) await jobs.reached(await jobs.accepted({ work_ms: 0, queue }), 'done');
    const { page } = await open(`${service.url}/dashboard#/overview?queue=mail`);
    await page.click('table[aria-labelledby=h-types] a');
    await page.locator('table.jobs').waitFor();
    expect(await page.locator('.jobs tbody td.x:not(.n)').allInnerTexts()).toEqual(['mail']);
  });
});
