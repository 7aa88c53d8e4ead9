import { expect, it } from '@jest/globals';
import { accessibilityMistakes, AXE, BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, ServiceFixture } from '../harness/index.js';

const HOUR = 3_600_000;
const EVIL = '<img src=x onerror=alert(1)>/../?a=b&c#d';
const orchd = new ServiceFixture();

const jobsOf = (count: number, job: object): object[] => new Array<object>(count).fill(job);

describeWith([CHROMIUM], 'groups on the dashboard', () => {
  const { open } = new BrowserFixture();

  it('shows why the largest groups wait, pauses and resumes one, and lists its jobs', async () => {
    const service = await orchd.start();
    const full = jobsOf(4, { work_ms: HOUR, group: { key: EVIL, limit: 1 } });
    const rated = jobsOf(3, { work_ms: 0, group: { key: 'globex', limit: 5, rate: { jobs: 1, per_ms: HOUR } } });
    await service.post('/jobs/batch', { jobs: [...full, ...rated] });
    const { page, complaints } = await open(`${service.url}/dashboard`);
    const row = (text: string | RegExp) => page.locator('.groups tbody tr', { hasText: text });
    await row(/globex\s+2.*At its rate\s+next job in/s).waitFor();
    expect(await page.locator('.groups tbody th').allInnerTexts()).toEqual([EVIL, 'globex']);
    await page.click('a:has-text("groups in default")');
    await page.locator('h1', { hasText: 'Groups in default' }).waitFor();
    await row('At its limit').getByRole('button', { name: 'Pause' }).click();
    await row(/Paused\s+until it is resumed/)
      .getByRole('button', { name: 'Resume' })
      .click();
    await row('At its limit').getByRole('link', { name: 'Show jobs' }).click();
    await page.locator('text=4 jobs on this page').waitFor();
    expect(complaints).toEqual([]);
  });

  it('pauses a group that has no waiting jobs, marks a partial list, and is accessible on a phone', async () => {
    const service = await orchd.start();
    const viewport = { width: 390, height: 844 };
    const { page } = await open(`${service.url}/dashboard#/groups?queue=default`, { viewport, bypassCSP: true });
    await page.locator('text=No group has waiting jobs').waitFor();
    await page.fill('[type=search]', 'initech ');
    await page.keyboard.press('Enter');
    await page.locator('text=No jobs wait under this exact key').waitFor();
    expect(new URL(page.url()).hash).toMatch(/^#\/groups\?queue=default&group=search-[0-9a-f]+$/);
    expect([await page.inputValue('[type=search]'), await page.locator('.groups').count()]).toEqual(['initech', 0]);
    await page.getByRole('button', { name: 'Pause initech' }).click();
    await page.locator('text=until it is resumed').waitFor();
    // A list is partial only in a queue that is too large for a test.
    await page.route(/\/groups\?/, async (route) =>
      route.fulfill({ json: { ...((await (await route.fetch()).json()) as object), partial: true } }),
    );
    await page.locator('text=A larger group may be missing').waitFor();
    await page.addScriptTag({ path: AXE });
    expect(await accessibilityMistakes(page)).toEqual([]);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(viewport.width);
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await service.post('/jobs', { work_ms: 0, group: { key: 'initech', limit: 1 } });
    await page.click('.rail >> text=Overview');
    await page.locator('h2', { hasText: 'Largest groups in default' }).waitFor();
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(viewport.width);
  });

  it('overrides the limits of a group, shows them with its waiting job, and resets them', async () => {
    const service = await orchd.start();
    const group = { key: EVIL, limit: 1, keep_slot: true };
    await service.post('/jobs/batch', { jobs: ['a', 'b', 'c'].map((id) => ({ id, work_ms: HOUR, group })) });
    const { page } = await open(`${service.url}/dashboard#/groups?queue=default`);
    const save = () => page.getByRole('button', { name: 'Save override' }).click();
    await page.getByRole('button', { name: 'Limits…' }).click();
    await page.getByLabel('Slots').fill('1001');
    await save();
    await page.locator('#about-limit.wrong').waitFor();
    await page.getByLabel('Slots').fill('2');
    await page.getByLabel('Rate limit').fill('600/1m');
    await save();
    await page.locator('.groups tbody tr', { hasText: /Override: at most 2 at a time and 600 per 1\smin.*2 slots in use/s }).waitFor();
    await page.goto(`${service.url}/dashboard#/jobs?job=c`);
    await page.locator('article', { hasText: /Group override\s*at most 2 in progress and 600 per/ }).waitFor();
    await page.locator('article', { hasText: 'allows at most 2 in progress (override). Started workflows keep their slots' }).waitFor();
    await page.goto(`${service.url}/dashboard#/groups?queue=default`);
    await page.getByRole('button', { name: 'Limits…' }).click();
    expect(await page.getByLabel('Rate limit').inputValue()).toBe('600/1m');
    await page.getByRole('button', { name: 'Reset', exact: true }).click();
    await page.locator('.groups tbody tr', { hasNotText: 'Override' }).waitFor();
  });

  it('overrides a group that is not listed, and does not overwrite the change of another operator', async () => {
    const service = await orchd.start();
    const { page } = await open(`${service.url}/dashboard#/groups?queue=default&group=initech`);
    await page.getByRole('button', { name: 'Limits…' }).click();
    await page.getByLabel('Rate limit').fill('none');
    await orchd.command(service, 'groups', 'set', 'default', 'initech', '--limit', '7');
    await page.getByRole('button', { name: 'Save override' }).click();
    await page.getByRole('button', { name: 'Load the current version' }).click();
    await page.waitForFunction(`document.querySelector('[name=limit]').value === '7'`);
    await page.getByLabel('Rate limit').fill('none');
    await page.getByRole('button', { name: 'Save override' }).click();
    await page.locator('.groups tbody tr', { hasText: /at most 7 at a time and no rate.*No job is waiting/s }).waitFor();
    await page.goto(`${service.url}/dashboard#/audit`);
    await page.locator('text=override a group in default').first().waitFor();
  });

  it('lists a small paused group first, and says that the list is cut', async () => {
    const service = await orchd.start({ flags: ['--role', 'api'] });
    const jobs = Array.from({ length: 110 }, (_, i) =>
      jobsOf(i === 109 ? 2 : 3, { type: 'mail', group: { key: `tenant-${i}`, limit: 1 } }),
    );
    await service.post('/jobs/batch', { jobs: jobs.flat() });
    await service.post('/queues/default/groups/pause?key=tenant-109');
    const { page } = await open(`${service.url}/dashboard#/groups?queue=default`);
    await page.locator('text=Only the first 100 groups are listed').waitFor();
    expect(await page.locator('.groups tbody th').first().innerText()).toBe('tenant-109');
    const listed = await orchd.command(service, 'groups', 'list', 'default');
    expect(listed.stdout).toMatch(/^GROUP.*\ntenant-109 .*paused/);
    expect(listed.stderr).toContain('the list is cut after 20 groups');
    const missing = await orchd.command(service, 'groups', 'list', 'default', '--group', 'Tenant-1');
    expect(missing.stdout).toContain('No jobs wait under this exact key');
  });

  it('does not call a waiting parent scheduled, and lists delayed jobs by what they wait for', async () => {
    const service = await orchd.start();
    await service.post('/jobs', { work_ms: 0, children: [{ work_ms: 0, delay_ms: HOUR }] });
    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?state=delayed`);
    await page.locator('.tabs [aria-current]', { hasText: 'Delayed 2' }).waitFor();
    await page.click('.choices >> text=Children');
    await page.locator('text=1 job on this page').waitFor();
    expect(await page.locator('tbody .text').innerText()).toContain('Waiting for its children');
    await page.click('.choices >> text=A signal');
    await page.locator('text=There are no jobs waiting for a signal').waitFor();
    expect(complaints).toEqual([]);
  });
});
