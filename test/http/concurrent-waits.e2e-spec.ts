import { afterEach, beforeAll, expect, it } from '@jest/globals';
import type { TimelineDto, TimelineEntryDto } from 'orchd/api';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { accessibilityMistakes, AXE, BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const HANDLER = `
export const type = 'flow';
const HOUR = 3_600_000;
const children = (ctx, name) => ctx.children(name, [{ type: 'simulated', delayMs: HOUR }]);
const fail = () => { throw new Error('503 ' + 'from the carrier '.repeat(10)); };
const programs = {
  async review(ctx) {
    await ctx.race([ctx.waitForSignal('approve'), ctx.waitForSignal('reject', { timeoutMs: 9.5 * HOUR }), ctx.sleep('deadline', 2.5 * HOUR)]);
    return ctx.waitForSignal('filed', { timeoutMs: HOUR });
  },
  rollout: (ctx) => Promise.all([children(ctx, 'eu'), children(ctx, 'us'), ctx.waitForSignal('legal'), ctx.waitForSignal('finance')]),
  naps: (ctx) => Promise.race([ctx.sleep('long', 2 * HOUR), ctx.sleep('short', HOUR)]),
  async fallback(ctx) {
    await ctx.children('fast', [{ type: 'simulated', delayMs: HOUR }], { timeoutMs: 1 });
    await children(ctx, 'slow');
  },
  async revisions(ctx) {
    for (const i of [1, 2]) await Promise.race([ctx.waitForSignal('review ' + i, { signal: 'ok' }), ctx.sleep('revise ' + i, HOUR)]);
  },
  decide: (ctx) => ctx.race([ctx.waitForSignal('yes'), ctx.waitForSignal('no')]),
  quote: (ctx) => ctx.race([ctx.step('ask', fail, { backoff: { delayMs: 9 * HOUR } }), ctx.waitForSignal('manual', { timeoutMs: HOUR })]),
  order: (ctx) => ctx.step('ship', fail).catch((error) => ctx.step('refund', () => null).then(() => Promise.reject(error))),
};
export const handle = (job, ctx) => programs[job.payload](ctx);`;

describeWith([CHROMIUM], 'a job with concurrent waits', () => {
  const orchd = new ServiceFixture('file');
  const { open } = new BrowserFixture();
  let service: ServiceProcess;
  let jobs: JobClient;

  beforeAll(async () => {
    const handlers = orchd.folder();
    writeFileSync(join(handlers, 'flow.mjs'), HANDLER);
    service = await orchd.start({ flags: ['--handlers', handlers] });
    jobs = new JobClient(service);
  });
  afterEach(() => service.post('/queues/default/resume'));

  /** Resolves with the entry once it has this status. */
  async function entry(id: string, name: string, status = 'waiting'): Promise<TimelineEntryDto> {
    let found: TimelineEntryDto | undefined;
    await eventually(`${name} is ${status}`, async () => {
      const { entries } = (await service.call<TimelineDto>('GET', `/jobs/${id}/timeline`)).body;
      found = entries.find((each) => each.name === name && each.kind !== 'received' && each.status === status);
      return found !== undefined;
    });
    return found!;
  }

  async function start(program: string, wait: string): Promise<string> {
    const id = await jobs.accepted({ type: 'flow', payload: program });
    await entry(id, wait);
    await jobs.reached(id, 'delayed');
    return id;
  }

  /** Keeps the job in its queue once it is due for its next poll. */
  async function holdInPoll(id: string): Promise<void> {
    await service.post('/queues/default/pause');
    await jobs.reached(id, 'ready');
  }

  async function cli(...flags: string[]): Promise<{ code: number | null; text: string }> {
    const command = orchd.launchBare({ flags: ['jobs', ...flags], env: { ORCHD_URL: service.url } });
    const { code } = await command.exited;
    return { code, text: command.stdout + command.stderr };
  }

  const panel = (id: string) => open(`${service.url}/dashboard#/jobs?job=${id}`, { bypassCSP: true });
  const row = (page: Page, name: string) => page.locator(`#timeline > ol > li:has(.what b bdi:text-is("${name}"))`);
  const buttons = (page: Page, ...names: string[]) => Promise.all(names.map((name) => row(page, name).locator('button').allInnerTexts()));

  it('shows each wait with its deadline and its actions, and the losers without any', async () => {
    const id = await start('review', 'deadline');
    const { page, complaints } = await panel(id);
    await page.locator('article p', { hasText: /^Waiting for the signals approve, reject \(next deadline in 2\sh[^)]*\)\.$/ }).waitFor();
    expect(
      await page
        .locator('#timeline .more b')
        .allInnerTexts()
        .then((texts) => texts.map((text) => text.replaceAll(/\s/g, ' ').replace(/ \d+ min$/, '')).sort()),
    ).toEqual(['Waiting now', 'Waiting now, continues in 2 h', 'Waiting now, times out in 9 h']);
    expect(await buttons(page, 'approve', 'reject', 'deadline')).toEqual([['Send signal…'], ['Send signal…'], ['Stop waiting…']]);
    expect(await page.locator('article > .row button').allInnerTexts()).toEqual(['Cancel job…', 'Copy as curl']);
    await page.addScriptTag({ path: AXE });
    expect(await accessibilityMistakes(page)).toEqual([]);

    await row(page, 'deadline').getByRole('button').click();
    expect(await page.innerText('dialog p')).toMatch(
      /^The sleep "deadline" finishes now\. The job's 2 other waits continue, unless they lose/,
    );
    await page.click('dialog >> text="Stop waiting"');
    await row(page, 'filed').getByText('Stop waiting…').click();
    expect(await page.innerText('dialog p')).toBe('The wait for the signal filed times out now.');
    expect(await row(page, 'reject').innerText()).toContain('lost the race');
    expect(await buttons(page, 'approve', 'reject', 'deadline')).toEqual([[], [], []]);
    await page.click('dialog >> text="Stop waiting"');
    expect([(await jobs.reached(id, 'done')).result, complaints]).toEqual([{ timedOut: true }, []]);
  });

  it('offers no "Run now" above several sleeps', async () => {
    const { page } = await panel(await start('naps', 'short'));
    await row(page, 'short').getByText('Stop waiting…').waitFor();
    expect([await buttons(page, 'long'), await page.locator('article >> text=Run now').count()]).toEqual([[[]], 0]);
  });

  it('keeps its forms valid across polls, and when another wait finishes', async () => {
    const id = await start('rollout', 'finance');
    const { page, complaints } = await panel(id);
    await row(page, 'legal').getByText('Send signal…').click();
    await service.post(`/jobs/${id}/signals/finance`, {});
    await entry(id, 'finance', 'done');
    await holdInPoll(id);
    await page.click('dialog >> text="Send signal"');
    await page.locator('text=Stored the signal legal').waitFor();

    await row(page, 'eu').getByText('Stop waiting…').click();
    expect(await page.innerText('dialog p')).toContain('The wait "eu" finishes now, without the results of 1 open child.');
    await service.post('/queues/default/resume');
    await entry(id, 'legal', 'done');
    await holdInPoll(id);
    await page.click('dialog >> text="Stop waiting"');
    await page.locator('text=Made 1 job ready. default is paused').waitFor();
    await service.post('/queues/default/resume');
    await entry(id, 'eu', 'timed_out');
    await row(page, 'us').getByText('Stop waiting…').waitFor();
    expect(complaints).toEqual([]);
  });

  it('rejects the answer to a wait that has lost in the meantime', async () => {
    const id = await start('review', 'deadline');
    const { page } = await panel(id);
    await row(page, 'approve').getByText('Send signal…').click();
    await service.post(`/jobs/${id}/signals/reject`, {});
    await entry(id, 'filed');
    await page.click('dialog >> text="Send signal"');
    await page.locator('dialog >> text=the job no longer waits for this signal').waitFor();
  });

  it('accepts one answer for a wait, and its repeat', async () => {
    const id = await start('decide', 'no');
    const { wait_id: wait } = await entry(id, 'yes');
    const send = async (signal: string, key: string) =>
      (await fetch(`${service.url}/jobs/${id}/signals/${signal}?wait=${wait}`, { method: 'POST', headers: { 'idempotency-key': key } }))
        .status;
    await service.post('/queues/default/pause');
    expect((await service.post(`/jobs/${id}/run?wait=${wait}`)).status).toBe(409);
    expect([await send('no', 'a'), await send('yes', 'a'), await send('yes', 'a'), await send('yes', 'b')]).toEqual([409, 201, 200, 409]);
  });

  it('rejects an action on a wait that has expired, and an answer that a newer wait would take', async () => {
    const id = await start('revisions', 'revise 1');
    const [review, revise] = [await entry(id, 'review 1'), await entry(id, 'revise 1')];
    const stop = async () => (await service.post(`/jobs/${id}/run?wait=${revise.wait_id}`)).status;
    await service.post('/queues/default/pause');
    expect([await stop(), await stop()]).toEqual([200, 409]);
    await service.post('/queues/default/resume');
    await entry(id, 'review 2');
    expect([await stop(), (await service.post(`/jobs/${id}/signals/ok?wait=${review.wait_id}`, {})).status]).toEqual([409, 409]);
  });

  it('prints all signals and no poll as a timeout, and stops a wait during a poll', async () => {
    const [rollout, fallback] = [await start('rollout', 'finance'), await start('fallback', 'slow')];
    // The job is running or ready during each poll.
    let shown = '';
    await eventually('the job is shown between two polls', async () =>
      /^state +delayed\nwhy +Waiting for its/m.test((shown = (await cli('show', rollout)).text)),
    );
    expect(shown).toContain('Waiting for its children and the signals legal, finance.\n');
    expect(shown).not.toMatch(/^timeout/m);
    expect(shown.match(/to stop this wait|to run it now|to send it/g)!.sort()).toEqual(['to send it', 'to send it', 'to stop this wait']);

    await holdInPoll(fallback);
    expect(await cli('run', fallback, '--stop-waiting')).toEqual({
      code: 0,
      text: expect.stringContaining('The wait "slow" finishes now'),
    });
    await service.post('/queues/default/resume');
    await jobs.reached(fallback, 'done');
  });

  it('explains which wait --stop-waiting would stop', async () => {
    const { code, text } = await cli('run', await start('review', 'deadline'), await start('decide', 'no'));
    expect([code, text]).toEqual([1, expect.stringContaining('With --stop-waiting: The sleep "deadline" finishes now.')]);
    expect(text).toContain('waits for a signal. A wait for a signal without a timeout continues');
  });

  it('shows a backoff next to a wait as a retry, which "run now" starts without stopping the wait', async () => {
    const id = await start('quote', 'ask');
    const failed = (attempt: number) =>
      eventually(`attempt ${attempt} has failed`, async () => (await entry(id, 'ask')).attempt === attempt);
    expect(await jobs.get(id)).toMatchObject({ waits_for: 'signal', retrying: { step: 'ask' }, waiting: { reason: 'retry' } });
    expect((await cli('run', id)).code).toBe(0);
    await failed(2);
    const { page, complaints } = await panel(id);
    await row(page, 'ask').getByText('Run now').click();
    await failed(3);
    await row(page, 'manual').getByText('Stop waiting…').click();
    await page.click('dialog >> text="Stop waiting"');
    expect([(await jobs.reached(id, 'done')).result, complaints]).toEqual([{ name: 'manual', timedOut: true }, []]);
  });

  it('shows a final failure once, with its remedy and a repair that runs the step again', async () => {
    const id = await jobs.accepted({ type: 'flow', payload: 'order' });
    const { epoch } = await jobs.reached(id, 'dead');
    expect((await orchd.command(service, 'errors')).stdout).toMatch(/step 'ship' failed .* 503 from the carrier/);
    const { page } = await panel(id);
    await page.locator('article >> text=A retry from "ship"').waitFor();
    expect(await page.innerText('#timeline')).toContain('Give the handler the option steps: {} or the step maxAttempts');
    await row(page, 'ship').getByText('Retry from here…').click();
    expect(await row(page, 'ship').count()).toBe(1);
    await page.click('dialog >> text=Forget and retry');
    await eventually('the job has died again', async () => {
      const job = await jobs.get(id);
      return job.state === 'dead' && job.epoch > epoch;
    });
    expect((await jobs.get(id)).error!.message).toContain("the handler then ran ctx.step('refund')");
  });
});
