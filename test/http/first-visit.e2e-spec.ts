import { describe, expect, it, jest } from '@jest/globals';
import type { ActivityDto, JobDto, JobPageDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, freePort, JobClient, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const TOKEN = 'not-a-word-of-any-language';
const BROWSING = { headers: { accept: 'text/html,*/*;q=0.8' }, redirect: 'manual' } as const;
const orchd = new ServiceFixture();
const shared = () => orchd.shared('--remote-types', 'mail');
const guarded = () => orchd.shared('--api-token', TOKEN);

describe('the address of the service', () => {
  it('leads a browser to the dashboard, also without its token', async () => {
    const service = await guarded();
    expect((await fetch(`${service.url}/?from=log`, BROWSING)).headers.get('location')).toBe('./dashboard');
    expect((await fetch(service.url)).status).toBe(401);
    expect(service.log).toContainEqual(expect.objectContaining({ dashboard: `${service.url}/dashboard` }));
  });

  it('lists the paths that exist for other clients and other paths', async () => {
    const { url } = await shared();
    const message = 'there is nothing at this address; try /dashboard, /openapi.json, /healthz, /readyz';
    for (const response of [await fetch(url), await fetch(`${url}/health`, BROWSING)])
      expect(await response.json()).toEqual({ statusCode: 404, code: 'not_found', message });
  });

  it('mentions no dashboard in a worker', async () => {
    const service = await orchd.start({ storage: 'remote', flags: ['--role', 'worker', '--remote-url', (await shared()).url] });
    const text = await (await fetch(service.url, BROWSING)).text();
    expect(text).toContain('/readyz');
    expect(text + service.stdout).not.toContain('/dashboard');
  });
});

describeWith([CHROMIUM], 'the first visit to the dashboard', () => {
  const { open } = new BrowserFixture();

  it('runs the job that the welcome proposes, and stays busy after that job is deleted', async () => {
    const service = await orchd.start();
    const { page, complaints } = await open(service.url);
    await page.getByText('The figures begin at').waitFor();
    await page.getByText('Ready for the first job').waitFor();
    expect(await page.innerText('.trouble p')).toBe('Enqueue one with orchd enqueue TYPE PAYLOAD or POST /jobs.');
    expect(await page.innerText('main')).not.toMatch(/were lost|All 0/);
    await page.getByText('1 process alive').waitFor();
    await page.click('text=New job…');
    await page.click('dialog .main');
    await page.locator('article .head >> text=Done').waitFor();
    await service.post('/bulk/delete?state=done');
    await page.click('.rail >> text=Overview');
    await page.getByText('Last 24 hours: 1 done').waitFor();
    expect(await page.innerText('main')).not.toContain('first job');
    expect(complaints.filter((text) => !text.includes('404'))).toEqual([]);
  });

  it('explains bad input, stores one job despite a lost response, and keeps its payload as text', async () => {
    const service = await shared();
    const { page } = await open(`${service.url}/dashboard#/jobs`);
    const submit = async (type: string, payload: string, outcome: string) => {
      await page.fill('#f-type', type);
      await page.fill('#f-payload', payload);
      await page.click('dialog .main');
      await page.waitForSelector(outcome);
    };
    await page.click('text=New job…');
    await submit('', '{}', '#about-type >> text=Enter the type');
    await submit('<img>', '{}', '#about-type >> text=must');
    await submit('mail', '{', '#about-payload >> text=not valid JSON');
    await submit('mail', '[12345678901234567890]', '#about-payload >> text=does not fit in a double');
    await submit('mail', '"[redacted]"', '#about-payload >> text=hidden value');
    await page.route('**/jobs', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await submit('mail', '"<img>"', 'dialog >> text=may or may not have been applied');
    await page.click('dialog .main');
    await page.waitForSelector('article >> text=<img>');
    expect((await service.call<JobPageDto>('GET', '/jobs?type=mail')).body.jobs).toHaveLength(1);
  });

  it.each([
    ['{ }', { done: true }],
    ['{"work_ms":2}', { done: true, payload: { work_ms: 2 } }],
  ])('runs a job again with the payload %s, which it sends only if it has changed', async (text, sent) => {
    const service = await shared();
    const { id } = (await service.post<JobDto>('/jobs', { type: 'simulated', payload: {} })).body;
    await new JobClient(service).reached(id, 'done');
    const { page } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    expect(await page.innerText('section:has(h2:text("Payload")) .tree')).toBe('{}');
    await page.click('text=Run again…');
    await page.fill('#f-payload', text);
    const [response] = await Promise.all([page.waitForResponse('**/start-over?*'), page.click('dialog .main')]);
    expect([response.status(), response.request().postDataJSON()]).toEqual([201, sent]);
  });

  it('offers no field for a payload that would freeze the page', async () => {
    const service = await shared();
    const { id } = (await service.post<JobDto>('/jobs', { type: 'mail', queue: 'large', payload: new Array(30_000).fill(0) })).body;
    const [job] = (await service.post<{ jobs: JobDto[] }>('/work/claim', { queue: 'large', types: ['mail'] })).body.jobs;
    await service.post('/work/ack', { id, epoch: job!.epoch });
    const { page } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.click('text=Run again…');
    await page.waitForSelector('dialog .main');
    expect(await page.locator('dialog textarea').count()).toBe(0);
  });

  it.each([
    [shared, ''],
    [guarded, '-H "Authorization: Bearer $ORCHD_API_TOKEN" '],
  ])('copies a command that has a header only if there is a token (%#)', async (start, header) => {
    const service = await start();
    await service.post('/jobs', { id: 'copied', work_ms: 0 }, header ? { authorization: `Bearer ${TOKEN}` } : {});
    const { page } = await open(`${service.url}/dashboard#/jobs?job=copied`, { permissions: ['clipboard-read', 'clipboard-write'] });
    if (header) await page.fill('[name=token]', TOKEN).then(() => page.keyboard.press('Enter'));
    await page.click('text=Copy as curl');
    await page.waitForSelector('#say p');
    expect(await page.evaluate('navigator.clipboard.readText()')).toBe(`curl ${header}'${service.url}/jobs/copied'`);
  });

  it.each([
    ['a recent start', [57, 58], '57 0 10', ['12:58'], false],
    ['a gap', [40, 59], '40 0 20', ['12:40', '12:45', '12:50', '12:55'], true],
  ])('begins the charts with their data after %s', async (_, periods, box, labels, hasGap) => {
    const service = await shared();
    const { body } = await service.call<ActivityDto>('GET', '/activity');
    const known = body.done.map((_, period) => periods.includes(period));
    const { page } = await open('about:blank', { timezoneId: 'UTC' });
    const json = { ...body, from: Date.UTC(2100, 0, 1, 12), known, longest_wait_ms: known.map(() => 0) };
    await page.route('**/activity', (route) => route.fulfill({ json }));
    await page.goto(`${service.url}/dashboard`);
    await page.getByText(`The figures begin at 12:${periods[0]}.`).waitFor();
    expect(await page.getAttribute('.chart svg', 'viewBox')).toBe(`${box} 72`);
    expect(await page.locator('.axis small').allInnerTexts()).toEqual(labels);
    expect(await page.getByText('Grey periods').isVisible()).toBe(hasGap);
    await page.focus('.charts');
    for (let i = 0; i < 10; i++) await page.keyboard.press('ArrowLeft');
    expect(await page.locator('.legend b, .chart.dead b').allInnerTexts()).toEqual(hasGap ? ['12:49', 'unknown'] : ['12:57', '0']);
  });

  it('reports a storage that has not started, opens once it has, and then reports its outage', async () => {
    const port = await freePort();
    const service = await orchd.launch({ storage: 'remote', flags: ['--remote-url', `http://127.0.0.1:${port}`] }).listening();
    const { page } = await open(service.url);
    await page.getByText('waiting for its storage').waitFor();
    expect((await fetch(`${service.url}/dashboard`)).status).toBe(503);
    const storage = await orchd.start({ port });
    await page.getByText('Ready for the first job').waitFor();
    await storage.kill();
    await page.locator('.trouble.dead:has(code) >> text="The storage is unavailable"').waitFor();
    expect(await page.getByText('Ready for the first job').isVisible()).toBe(false);
  });
});
