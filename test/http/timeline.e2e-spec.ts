import { beforeAll, expect, it } from '@jest/globals';
import type { TimelineDto } from 'orchd/api';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { accessibilityMistakes, AXE, BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const HANDLER = `
export const type = 'document';
export async function handle(job, ctx) {
  await ctx.step('<i>split\\u001b\\u202e', () => ({ token: 'hunter2-hunter2' }));
  await ctx.step('ocr', () => Promise.reject(new Error('https://ada:hunter2@example.org is down'))).catch(() => null);
  await ctx.children('pages', [{ type: 'simulated', payload: { work_ms: 0 } }]);
  await ctx.sleep('cool off', 3_600_000);
  return ctx.waitForSignal('approval');
}`;

const ORDER = `
export const type = 'order';
export async function handle(job, ctx) {
  await ctx.step('charge', () => 'x'.repeat(500) + 'the end');
  await ctx.waitForSignal({ name: 'approval', schema: { '~standard': { validate: (value) => (value.ok ? { value } : { issues: [{ message: 'lacks ok' }] }) } } });
  try {
    await ctx.step('ship', () => Promise.reject(new Error('503')), { maxAttempts: 2, backoff: { delayMs: () => 3_600_000 } });
  } catch (error) {
    await ctx.step('refund', () => null);
    throw error;
  }
}`;

const BOOKING = `
export const type = 'booking';
export const options = { onCancel: (job, ctx) => ctx.sleep('refund', 3_600_000) };
export async function handle(job, ctx) {
  await ctx.step('charge', () => 'x'.repeat(100_000));
  await ctx.waitForSignal('approval');
}`;

const CAMPAIGN = `
export const type = 'campaign', options = { onCancel, steps: { maxAttempts: 1 } };
const fail = () => { throw new Error('503'); };
export async function handle(job, ctx) {
  await ctx.children('mails', { [Symbol.asyncIterator]: fail }).catch(() => ctx.step('alert', () => null).then(fail));
}
function onCancel(job, ctx) {
  return ctx.step('refund', fail).catch((error) => ctx.step('voucher', () => null).then(() => Promise.reject(error)));
}`;

const REPORT = `
export const type = 'report';
export async function handle(job, ctx) {
  const pdf = await ctx.step('render', () => Buffer.alloc(1500));
  return { pdf, ids: Array.from({ length: 100 }, (_, i) => i), shops: [{ prices: new Map() }] };
}`;

describeWith([CHROMIUM], "a job's timeline", () => {
  const orchd = new ServiceFixture('file');
  const { open } = new BrowserFixture();
  let service: ServiceProcess;
  let jobs: JobClient;

  beforeAll(async () => {
    const handlers = orchd.folder();
    writeFileSync(join(handlers, 'document.mjs'), HANDLER);
    writeFileSync(join(handlers, 'order.mjs'), ORDER);
    writeFileSync(join(handlers, 'booking.mjs'), BOOKING);
    writeFileSync(join(handlers, 'campaign.mjs'), CAMPAIGN);
    writeFileSync(join(handlers, 'report.mjs'), REPORT);
    service = await orchd.start({ flags: ['--handlers', handlers] });
    jobs = new JobClient(service);
  });

  const waitsIn = (id: string, kind: string) =>
    eventually(`the job waits in a ${kind}`, async () => {
      const { entries } = (await service.call<TimelineDto>('GET', `/jobs/${id}/timeline`)).body;
      return entries.some((entry) => entry.kind === kind && entry.status === 'waiting');
    });

  it('shows the calls in order in the panel, and stops each wait from its row', async () => {
    const id = await jobs.accepted({ type: 'document' });
    await waitsIn(id, 'sleep');
    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?job=${id}`, { bypassCSP: true });
    await page.locator('#timeline a', { hasText: 'pages[0] simulated' }).waitFor();
    const titles = await page.locator('#timeline .what b').allInnerTexts();
    // A slow machine adds rows for the time that the job waited for a worker.
    expect(titles.filter((title) => !title.startsWith('Waiting'))).toEqual([
      'Enqueued',
      'Attempt 1',
      '<i>split\\u{1b}\\u{202e}',
      'ocr',
      'pages',
      'cool off',
    ]);
    expect(await page.content()).not.toContain('hunter2');
    await page.addScriptTag({ path: AXE });
    expect(await accessibilityMistakes(page)).toEqual([]);

    await page.click('#timeline [aria-current] >> text=Run now');
    await page.click('#timeline [aria-current] >> text=Send signal…');
    await page.fill('[name=value]', 'yes');
    await page.click('dialog >> text="Send signal"');
    await page.locator('dialog >> text=This is not valid JSON').waitFor();
    await page.fill('[name=value]', 'false');
    await page.click('dialog >> text="Send signal"');
    expect(await jobs.reached(id, 'done')).toMatchObject({ result: { timedOut: false, value: false } });
    await page.locator('#timeline >> text=received, taken by approval').waitFor();
    expect(complaints).toEqual([]);
  });

  it('sends a signal although the job was read before it started the wait that its timeline shows', async () => {
    const id = await jobs.accepted({ type: 'booking' });
    await waitsIn(id, 'signal');
    const outdated = { ...(await jobs.get(id)), state: 'active', epoch: 0 };
    const { page } = await open(`${service.url}/dashboard#/jobs`);
    await page.route(`**/jobs/${id}`, (route) => route.fulfill({ json: outdated }));
    await page.goto(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.click('#timeline >> text=Send signal…');
    await page.click('dialog >> text="Send signal"');
    await jobs.reached(id, 'done');
  });

  it('shows the attempts of a step and a skipped signal, folds a long value, and offers to start over after a locked failure', async () => {
    const id = await jobs.accepted({ type: 'order' });
    const show = async () => {
      const command = orchd.launchBare({ flags: ['jobs', 'show', id], env: { ORCHD_URL: service.url } });
      await command.exited;
      return command.stdout;
    };
    for (const value of [{}, { ok: true }]) await service.post(`/jobs/${id}/signals/approval`, value);
    await waitsIn(id, 'step');
    const waiting = await show();
    expect(waiting).toMatch(/ship \(step, attempt 1 of 2 failed\): 503\n.*next attempt in (1 h|59 min)/);
    expect(waiting).toMatch(/skipped as invalid by approval\): .*lacks ok/);
    expect(waiting).not.toContain('the end');
    const list = orchd.launchBare({ flags: ['jobs', 'list', '--retrying'], env: { ORCHD_URL: service.url } });
    await list.exited;
    expect(list.stdout).toMatch(new RegExp(`LAST ERROR\n${id} .*ship.* 503\n$`));
    expect(await (await fetch(`${service.url}/metrics`)).text()).toContain('orchd_step_failures_total{queue="default",type="order"} 1\n');

    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?job=${id}`, { bypassCSP: true });
    await page.locator('#timeline [aria-current]', { hasText: /attempt 1 of 2 failed.*503.*next attempt in/s }).waitFor();
    expect(await page.innerText('#timeline')).toContain('lacks ok');
    expect(await page.innerText('#timeline')).not.toContain('the end');
    await page.click('#timeline summary');
    expect(await page.innerText('#timeline')).toContain('the end');
    await page.click('#timeline [aria-current] >> text=Run now');
    await page.locator('text=A plain retry repeats no finished step. It replays the failure of "ship".').waitFor();
    // The job and its timeline are separate reads, so the state can be one poll behind.
    await page.locator('article button.main').waitFor();
    expect(await page.locator('article button.main').allInnerTexts()).toEqual(['Retry']);
    await page.addScriptTag({ path: AXE });
    expect(await accessibilityMistakes(page)).toEqual([]);
    expect(await show()).toContain(`orchd jobs start-over ${id}`);
    await page.click('text=Start over…');
    expect(await page.innerText('dialog form')).toContain(': "charge", "refund".');
    expect(await page.innerText('dialog form')).toContain('idempotency keys');
    await page.click('dialog >> text="Start over"');
    await page.locator('#timeline [aria-current] >> text=Send signal…').waitFor();
    expect([page.url().includes(id), complaints]).toEqual([false, []]);
  });

  it('retries from a step, after listing the steps that are forgotten', async () => {
    const id = await jobs.accepted({ type: 'order' });
    await service.post(`/jobs/${id}/signals/approval`, { ok: true });
    await waitsIn(id, 'step');
    await service.post(`/jobs/${id}/run`);
    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    const buttons = page.locator('#timeline >> text=Retry from here…');
    await buttons.first().click();
    expect(await page.innerText('dialog form')).toContain(': "ship", "refund".');
    expect(await buttons.count()).toBe(2);
    await page.click('dialog >> text=Forget and retry');
    await page.locator('#timeline [aria-current]', { hasText: 'attempt 1 of 2 failed' }).waitFor();
    expect(await page.innerText('#timeline')).not.toMatch(/refund|orchd:retry/);
    expect(complaints).toEqual([]);
  });

  it('offers a retry from a failed fan-out, and from only the failed step of a clean-up', async () => {
    const id = await jobs.accepted({ type: 'campaign', max_attempts: 1 });
    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    const rows = page.locator('#timeline li', { hasText: 'Retry from here…' });
    await rows.filter({ hasText: 'mails' }).getByRole('button').click();
    expect(await page.innerText('dialog form')).toContain(': "mails", "alert".');
    expect(await rows.locator('.what b').allInnerTexts()).toEqual(['mails', 'alert']);
    await page.keyboard.press('Escape');
    await service.post(`/jobs/${id}/cancel?dead=true`);
    await rows.filter({ hasText: 'refund' }).getByRole('button').click();
    expect(await page.innerText('dialog form')).toMatch(/only the failure of "refund".*: "voucher"\./);
    expect([await rows.count(), complaints]).toEqual([1, []]);
  });

  it('shows a clean-up in the list and the panel, and offers no retry after force', async () => {
    const id = await jobs.accepted({ type: 'booking' });
    await waitsIn(id, 'signal');
    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.click('text=Cancel job…');
    await page.click('dialog >> text="Cancel 1 job"');
    await page.locator('#timeline [aria-current] >> text=refund').waitFor();
    await page.locator('td.text >> text=Cleaning up').waitFor({ state: 'attached' });
    await page.click('#timeline >> text=Force cancel…');
    await page.click('dialog >> text="Force cancel 1 job"');
    await page.locator('text=The clean-up of the job was skipped').waitFor();
    expect(await page.locator('article button').allInnerTexts()).toEqual(['Start over…', 'Copy as curl', 'Delete…']);
    expect(complaints).toEqual([]);
  });

  it('prints a large value, reports a clean-up, skips it with --force, and lists the steps that a copy repeats', async () => {
    const id = await jobs.accepted({ type: 'booking' });
    const run = async (verb: string, ...flags: string[]) => {
      const command = orchd.launchBare({ flags: ['jobs', verb, id, ...flags], env: { ORCHD_URL: service.url } });
      expect(await command.exited).toMatchObject({ code: 0 });
      return command;
    };
    await waitsIn(id, 'signal');
    expect(JSON.parse((await run('step', 'charge')).stdout)).toHaveLength(100_000);
    expect((await run('cancel')).stderr).toContain('1 job will clean up first');
    await run('cancel', '--force');
    expect(await jobs.reached(id, 'cancelled')).toMatchObject({ clean_up: 'skipped' });
    expect((await run('start-over')).stderr).toContain(': "charge".');
  });

  it('summarizes bytes and long lists of numbers, and gives the reason for a lost part of a result', async () => {
    const run = async (...flags: string[]) => {
      const command = orchd.launchBare({ flags, env: { ORCHD_URL: service.url } });
      await command.exited;
      return command.stdout;
    };
    const [pdf, ids, lost] = ['(a Buffer of 1,500 bytes)', '(100 numbers: 0, 1, 2, …)', '(not stored, because it is a Map)'];
    const finished = await run('enqueue', 'report', '--wait');
    expect(finished).toContain(`result    {"pdf":${pdf},"ids":${ids},"shops":[{"prices":${lost}}]}\n`);
    const id = /^id +(\S+)/.exec(finished)![1]!;
    expect(await run('jobs', 'show', id)).toContain(`render (step): ${pdf}\n`);
    expect(await run('jobs', 'show', id, '--json')).toMatch(/"data":\[0,0,.*,98,99\].*\{"\$lost":"a Map"\}/);

    const { page, complaints } = await open(`${service.url}/dashboard#/jobs?job=${id}`);
    await page.locator('#timeline code', { hasText: pdf }).waitFor();
    const result = page.locator('section:has(> h2:text-is("Result")) .tree');
    expect((await result.innerText()).split('\n')).toEqual([`pdf: ${pdf}`, `ids ${ids}`, 'shops 1 item', '0', `prices: ${lost}`]);
    await result.getByText(ids).click();
    expect(await result.innerText()).toContain('99: 99');
    expect(complaints).toEqual([]);
  });

  it('prints the command that stops the wait, and no control character or credential', async () => {
    const id = await jobs.accepted({ type: 'document' });
    await waitsIn(id, 'sleep');
    await service.call('POST', `/jobs/${id}/run`);
    await waitsIn(id, 'signal');
    await service.post(`/jobs/${id}/signals/aproval`, {});
    const command = orchd.launchBare({ flags: ['jobs', 'show', id], env: { ORCHD_URL: service.url } });
    await command.exited;
    const { stdout } = command;
    expect(stdout).toMatch(/ocr \(step, failed\).*pages\[0\] simulated, done.*cool off \(sleep\).*aproval \(received, not taken\)/s);
    expect(stdout).toContain(`orchd jobs signal ${id} approval`);
    for (const hidden of ['\u001b', '\u202e', 'hunter2']) expect(stdout).not.toContain(hidden);
  });
});
