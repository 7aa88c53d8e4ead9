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

describeWith([CHROMIUM], "a job's timeline", () => {
  const orchd = new ServiceFixture('file');
  const { open } = new BrowserFixture();
  let service: ServiceProcess;
  let jobs: JobClient;

  beforeAll(async () => {
    const handlers = orchd.folder();
    writeFileSync(join(handlers, 'document.mjs'), HANDLER);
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
