import { expect, it, jest } from '@jest/globals';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, JobClient, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const orchd = new ServiceFixture();
const TYPES = Array.from({ length: 15 }, (_, i) => `remote-${10 + i}`);

it('prints intervals exactly, and limits in the units of the flags', async () => {
  const service = await orchd.shared();
  const run = (line: string) => orchd.command(service, ...line.split(' '));
  expect((await run('schedules set odd simulated {} --every 3630s')).stdout).toContain('every 1 h 30 s\n');
  await service.call('DELETE', '/schedules/odd');
  expect((await run('queue-settings set mail --rate 1/2h')).stderr).toContain('the period of a rate must be between 1 ms and 1 h\n');
  expect((await run('pause mail --for 0s')).stderr).toContain('the length of a pause must be between 1 ms and');
});

describeWith([CHROMIUM], 'the forms of the dashboard', () => {
  const { open } = new BrowserFixture();

  async function fill(page: Page, fields: Record<string, string>): Promise<void> {
    for (const [name, value] of Object.entries(fields)) await page.fill(`dialog [name=${name}]`, value);
  }

  it('previews the runs that a schedule will have, and audits its creation and its edit', async () => {
    const service = await orchd.shared();
    const { page, complaints } = await open(`${service.url}/dashboard#/schedules`);
    await page.click('text=New schedule…');
    await fill(page, { name: '.', type: 'simulated', payload: '{}', when: '630s', start_at: '2100-01-01T00:00Z' });
    await page.locator('dialog time').nth(2).waitFor();
    await fill(page, { max_runs: '1' });
    expect(await page.locator('dialog time').count()).toBe(1);
    await page.click('text=Save schedule');
    await page.locator('#about-name.wrong', { hasText: 'must start with a letter or a digit' }).waitFor();
    await fill(page, { name: 'report' });
    await page.click('text=Save schedule');
    await page.locator('td >> text="Every 10 min 30 s"').waitFor();

    const warning = page.locator('#about-end_at', { hasText: 'the schedule will not run' });
    await page.click('text=Edit…');
    await fill(page, { max_runs: '2' });
    await page.locator('dialog time').nth(1).waitFor();
    await fill(page, { when: '500ms' });
    await page.locator('#about-when.wrong', { hasText: 'the interval must be between 1 s and' }).waitFor();
    await fill(page, { when: '1h', start_at: '', end_at: '2020-01-01T00:00Z' });
    await warning.waitFor();
    await page.click('text=Save schedule');
    await page.locator('td >> text="Finished"').waitFor();
    await page.click('text=Edit…');
    await warning.waitFor();
    await fill(page, { end_at: '' });
    await warning.waitFor({ state: 'detached' });

    await page.goto(`${service.url}/dashboard#/audit?text=report`);
    await page.locator('text=Create the schedule report').waitFor();
    expect(await page.locator('tbody th b').allInnerTexts()).toEqual(['Edit the schedule report', 'Create the schedule report']);
    expect(await page.innerText('tbody')).not.toMatch(/if_version|meta=/);
    expect(complaints.filter((text) => !text.includes('400'))).toEqual([]);
  });

  it('states the limit of a rate in the units of the form', async () => {
    const { page } = await open(`${(await orchd.shared()).url}/dashboard#/queues`);
    await page.click('text=Edit…');
    await fill(page, { rate: '1/2h' });
    await page.click('text=Save settings');
    expect(await page.innerText('#about-rate.wrong')).toBe('the period of a rate must be between 1 ms and 1 h');
  });

  it('suggests every type for a new job', async () => {
    const { page } = await open('about:blank');
    await page.route('**/processes', async (route) => {
      const { processes } = (await (await route.fetch()).json()) as { processes: object[] };
      await route.fulfill({ json: { processes: processes.map((process) => ({ ...process, types: TYPES })) } });
    });
    await page.goto(`${(await orchd.shared()).url}/dashboard#/jobs`);
    await page.click('text=New job…');
    await page.locator('#f-type').waitFor();
    expect(await page.evaluate(`[...document.querySelector('#f-type').list.options].map(({ value }) => value)`)).toEqual(TYPES);
    await page.unrouteAll({ behavior: 'wait' });
  });

  it('edits the payload of a job that awaits a retry, even if it fails again meanwhile', async () => {
    const service = await orchd.shared();
    const jobs = new JobClient(service);
    const backoff = { base_ms: 86_400_000, cap_ms: 86_400_000 };
    const id = await jobs.accepted({ type: 'simulated', payload: { fail_prob: 1 }, max_attempts: 5, backoff });
    const { page } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.click('text=Edit payload…');
    await fill(page, { payload: '{"work_ms":1}' });
    await service.post(`/jobs/${id}/run`);
    await page.locator('article', { hasText: /Started\s*2 times/ }).waitFor();
    const { run_at: runAt } = await jobs.reached(id, 'delayed');
    await page.click('text=Save payload');
    await page.locator('text=Saved the payload').waitFor();
    expect(await jobs.get(id)).toMatchObject({ state: 'delayed', run_at: runAt, attempts: 2, payload: { work_ms: 1 } });
  });
});
