import { beforeAll, expect, it } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobPageDto } from 'orchd/api';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const HANDLER = `export const type = 'flow';
export const options = { maxAttempts: 1 };
const fail = () => Promise.reject(new Error('broken'));
const parts = (ctx, count) => ctx.children('parts', new Array(count).fill({ type: 'flow', payload: 'plain' })).results();
const programs = {
  plain: fail,
  fixed: () => 'fine',
  order: (ctx) => ctx.step('charge', () => 1).then(() => ctx.step('ship', fail, { maxAttempts: 1 })),
  one: (ctx) => parts(ctx, 1),
  two: (ctx) => parts(ctx, 2),
  refund: (ctx) => parts(ctx, 1).catch(() => ctx.step('refund', () => 1).then(fail)),
  race: (ctx) => ctx.race([ctx.waitForSignal('approve'), ctx.sleep('deadline', 2.5 * 3_600_000)]),
};
export const handle = (job, ctx) => programs[job.payload](ctx);`;

describeWith([CHROMIUM], "a job's panel", () => {
  const orchd = new ServiceFixture('file');
  const browser = new BrowserFixture();
  let service: ServiceProcess;
  let jobs: JobClient;

  beforeAll(async () => {
    const handlers = orchd.folder();
    writeFileSync(join(handlers, 'flow.mjs'), HANDLER);
    service = await orchd.start({ flags: ['--handlers', handlers] });
    jobs = new JobClient(service);
  });

  async function open(payload: string, state: 'dead' | 'delayed' = 'dead', request = {}): Promise<{ id: string; page: Page }> {
    const { id } = await jobs.reached(await jobs.accepted({ type: 'flow', payload, ...request }), state);
    const { page } = await browser.open(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.locator('#timeline').waitFor();
    return { id, page };
  }

  async function cli(...flags: string[]): Promise<string> {
    const command = orchd.launchBare({ flags: ['jobs', ...flags], env: { ORCHD_URL: service.url } });
    expect(await command.exited).toMatchObject({ code: 0 });
    return command.stdout;
  }

  const actions = (page: Page, tone = '') => page.locator(`article > .row .b${tone}`).allInnerTexts();

  /** Lets the next retry reach the service, but not its response the page. */
  function loseResponse(page: Page): Promise<unknown> {
    const isRetry = ({ pathname }: URL) => pathname.endsWith('/retry');
    return page.route(isRetry, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  }

  it('reports success when "Save and retry" is repeated after a lost response, and shows the death and the retry', async () => {
    const { id, page } = await open('plain');
    await page.click('text=Edit and retry…');
    await page.fill('[name=payload]', '"fixed"');
    await loseResponse(page);
    await page.click('text=Save and retry');
    expect(await page.innerText('dialog .wrong')).toMatch(/^The payload was saved, but the retry is not confirmed/);
    await jobs.reached(id, 'done');
    await page.click('text=Save and retry');
    await page.locator('text=Saved the payload and retried the job').waitFor();

    await page.locator('#timeline .what b', { hasText: 'Attempt 1' }).waitFor();
    await page.locator('#timeline .what b', { hasText: 'Retried' }).waitFor();
    const titles = await page.locator('#timeline .what b').allInnerTexts();
    expect(titles.slice(0, 4)).toEqual(['Enqueued', 'An earlier attempt', 'Dead', 'Retried']);
    expect(await cli('show', id)).toMatch(/An earlier attempt.*\n.* Dead\n.* Retried\n/);
  });

  it('reports success when a retry from a step is repeated after the job has died again', async () => {
    const { id, page } = await open('order');
    const { epoch } = await jobs.get(id);
    await page.getByText('Retry from here…').last().click();
    await page.locator('dialog[open]').waitFor();
    await loseResponse(page);
    await page.click('text=Forget and retry');
    await page.locator('dialog .wrong').waitFor();
    await eventually('the job to run again', async () => (await jobs.get(id)).epoch > epoch);
    const died = await jobs.reached(id, 'dead');
    await page.click('text=Forget and retry');
    await page.locator('text=Retried the job from that step').waitFor();
    expect(await jobs.get(id)).toMatchObject({ state: 'dead', epoch: died.epoch });
  });

  it('offers to start a dead workflow over, but not a plain job or one whose copy would lack its children', async () => {
    expect(await actions((await open('plain')).page)).not.toContain('Start over…');
    const children = [{ type: 'flow', payload: 'fixed' }];
    expect(await actions((await open('order', 'dead', { children })).page)).not.toContain('Start over…');
    const { id, page } = await open('order');
    expect(await actions(page)).toContain('Start over…');
    await page.click('text=Start over…');
    expect(await page.innerText('dialog form')).toContain('The copy repeats these finished steps if it reaches them: "charge".');
    await page.click('dialog >> text="Start over"');
    await page.locator('article >> text=Copy of').waitFor();
    await page.goto(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.locator('article >> text=Started over as').waitFor();
    expect(await actions(page)).not.toContain('Start over…');
  });

  it('leads from a dead parent to its dead children, unless it has moved on without them', async () => {
    expect(await actions((await open('refund')).page, '.main')).toEqual(['Retry']);
    const two = await open('two');
    expect(await actions(two.page, '.main')).toEqual(['List the dead children']);
    await two.page.click('text=List the dead children');
    await two.page.locator('text=2 jobs on this page').waitFor();
    expect(await cli('show', two.id)).toMatch(new RegExp(`^note +2 children are dead.* orchd jobs retry --all --parent ${two.id}$`, 'm'));

    const { id, page } = await open('one');
    expect(await actions(page, '.main')).toEqual(['Open the dead child']);
    await page.click('text=Open the dead child');
    const [child] = (await service.call<JobPageDto>('GET', `/jobs?parent=${id}`)).body.jobs;
    await page.locator('article .m', { hasText: child!.id }).waitFor();
  });

  it('shows the deadline of a race in the headline and in the row', async () => {
    const { id, page } = await open('race', 'delayed');
    const why = /Waiting for the signal approve \(next deadline in 2\s?h[^)]*\)\./;
    expect(await page.innerText('article > div')).toMatch(why);
    await page.goto(`${service.url}/dashboard#/jobs?state=delayed`);
    await page.locator('article').waitFor({ state: 'detached' });
    expect(await page.locator('tbody .text', { hasText: 'approve' }).innerText()).toMatch(why);
    expect(await page.locator('tbody tr', { hasText: 'approve' }).locator('.when').innerText()).toMatch(/^in 2\sh.* at the latest$/);
    expect(await cli('show', id)).toMatch(why);
    expect(await cli('list', '--state', 'delayed')).toMatch(why);
  });
});
