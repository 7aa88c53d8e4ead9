// The dashboard and the command line report what an action will do, and what it has done.
import { expect, it } from '@jest/globals';
import type { ErrorsDto } from '@orchd/api';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, ServiceFixture, statsOf, type ServiceProcess } from '../harness/index.js';

const HANDLERS = {
  fail: 'export default ({ payload }) => { throw new Error(payload); };',
  deaf: 'export default () => new Promise(() => {});',
};
const LATER = { type: 'deaf', delay_ms: 3_600_000 };
const orchd = new ServiceFixture();

async function startWith(jobs: object[], counts: object): Promise<ServiceProcess> {
  const folder = orchd.folder();
  for (const [type, code] of Object.entries(HANDLERS)) writeFileSync(join(folder, `${type}.mjs`), `export const type = '${type}'; ${code}`);
  const service = await orchd.start({ flags: ['--handlers', folder, '--workers', '8'] });
  expect((await service.post('/jobs/batch', { jobs })).status).toBe(201);
  await eventually('the jobs have their states', async () => {
    const stats = await statsOf(service);
    return JSON.stringify({ ...stats, ...counts }) === JSON.stringify(stats);
  });
  return service;
}

async function startPaused(): Promise<ServiceProcess> {
  const service = await startWith([{ ...LATER, id: 'one' }, LATER, LATER], { delayed: 3 });
  await service.post('/queues/default/pause');
  return service;
}

function startRunning(): Promise<ServiceProcess> {
  return startWith(
    [
      { type: 'deaf', id: 'one' },
      { type: 'deaf', meta: { batch: 'a' } },
      { ...LATER, meta: { batch: 'a' } },
    ],
    { active: 2 },
  );
}

it('mentions the pause when the command line runs jobs now', async () => {
  const service = await startPaused();
  expect(await orchd.command(service, 'jobs', 'run', 'one')).toMatchObject({
    stdout: 'Made 1 job ready.\n',
    stderr: 'orchd: default is paused, so the job will wait until it is resumed.\n',
  });
  const stderr = 'orchd: default is paused, so its jobs will wait until it is resumed.\n';
  expect(await orchd.command(service, 'jobs', 'run', '--all', '--dry-run')).toMatchObject({ stderr });
  expect(await orchd.command(service, 'jobs', 'run', '--all', '--yes')).toMatchObject({ stdout: 'Made 2 jobs ready.\n', stderr });
});

it('reports on the command line that running jobs were only asked to stop', async () => {
  const service = await startRunning();
  expect((await orchd.command(service, 'jobs', 'cancel', 'one')).stdout).toBe('Asked 1 job to stop.\n');
  expect(await orchd.command(service, 'jobs', 'cancel', '--all', '--meta', 'batch=a', '--yes')).toMatchObject({
    stdout: 'Cancelled 1 job, and asked 1 job to stop.\n',
    stderr: expect.stringContaining('may still finish'),
  });
});

describeWith([CHROMIUM], 'actions on the dashboard', () => {
  const { open } = new BrowserFixture();

  it('lists the values of the jobs that a group would retry, and keeps the text of the emptied group', async () => {
    const denied = (action: string, length: number) =>
      Array.from({ length }, (_, i) => ({ type: 'fail', max_attempts: 1, payload: `${action} is denied for file f${i}` }));
    const service = await startWith([...denied('s3:GetObject', 12), ...denied('s3:PutObject', 3)], { dead: 15 });
    await service.post('/queues/default/pause');
    const { cause } = (await service.call<ErrorsDto>('GET', '/errors')).body.errors[0]!;
    const { page, complaints } = await open(`${service.url}/dashboard`);
    await page
      .getByRole('button', { name: /^Retry/ })
      .first()
      .click();
    await page.locator('dialog', { hasText: /Values\s+s3:GetObject\s\(12\), s3:PutObject\s\(3\)/ }).waitFor();
    await page.getByRole('button', { name: 'Go back' }).click();

    await page.goto(`${service.url}/dashboard#/jobs?state=dead&cause=${cause}`);
    const chip = page.locator('a.chip', { hasText: '… is denied for file …' });
    await chip.waitFor();
    await service.post(`/bulk/delete?cause=${cause}`);
    // The second request is sent only after the page has drawn the response to the first.
    for (let i = 0; i < 2; i++)
      await page.waitForResponse(
        async (response) => response.url().includes('/errors') && ((await response.json()) as ErrorsDto).looked_at === 0,
      );
    expect(await chip.count()).toBe(1);
    expect(complaints).toEqual([]);
  });

  it('mentions the pause when it runs one job or several now', async () => {
    const service = await startPaused();
    const { page } = await open(`${service.url}/dashboard#/jobs?state=delayed&job=one`);
    await page.locator('article').getByRole('button', { name: 'Run now' }).first().click();
    await page.getByText('Made 1 job ready. default is paused, so the job will wait').waitFor();
    await page.goto(`${service.url}/dashboard#/jobs?state=delayed&type=deaf`);
    await page.getByText('2 jobs on this page').waitFor();
    await page.getByLabel('Select all on this page').check();
    await page.getByRole('button', { name: 'Run now…' }).click();
    await page.locator('dialog', { hasText: 'default is paused' }).getByRole('button', { name: 'Run 2 jobs now' }).click();
    await page.getByText('Made 2 jobs ready. default is paused, so its jobs will wait').waitFor();
  });

  it('reports that running jobs were only asked to stop', async () => {
    const service = await startRunning();
    const { page } = await open(`${service.url}/dashboard#/jobs?meta=batch:a&job=one`);
    await page
      .locator('article')
      .getByRole('button', { name: /^Cancel/ })
      .click();
    await page.getByRole('button', { name: 'Cancel 1 job' }).click();
    await page.locator('#say', { hasText: 'Asked 1 job to stop' }).waitFor();
    await page.getByLabel('Select all on this page').check();
    await page.locator('.picked').getByRole('button', { name: 'Cancel…' }).click();
    await page.getByRole('button', { name: 'Cancel 2 jobs' }).click();
    await page.locator('#say', { hasText: 'Cancelled 1 job, and asked 1 job to stop' }).waitFor();
  });
});
