import { beforeEach, expect, it } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobPageDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const TIME = `${new Date().getUTCFullYear() + 2}-01-01T00:00:00.000Z`;
const NAME = 'pay:monthly';
const RUN = `${NAME}:${TIME}`;
const HANDLER = `export const type = 'pay';
  export const options = { schedules: { monthly: { cron: '0 0 1 * *', startAt: '${TIME}' } } };
  export function handle() {}`;

const orchd = new ServiceFixture();
let service: ServiceProcess;

const delayed = async () => (await service.call<JobPageDto>('GET', '/jobs?state=delayed')).body.jobs.map(({ id }) => id);
const runIsPlanned = () => eventually('the run is enqueued', async () => (await delayed()).includes(RUN));
const addJobs = (length: number, idOf = (i: number) => `job-${i}`) =>
  Promise.all(Array.from({ length }, (_, i) => service.post('/jobs', { id: idOf(i), type: 'pay', delay_ms: 3_600_000 })));

async function cli(...flags: string[]): Promise<string> {
  const command = orchd.launchBare({ flags, env: { ORCHD_URL: service.url } });
  await command.exited;
  return command.stderr + command.stdout;
}

beforeEach(async () => {
  const directory = orchd.folder();
  writeFileSync(join(directory, 'pay.mjs'), HANDLER);
  service = await orchd.start({ flags: ['--handlers', directory] });
  await runIsPlanned();
});

it('the command line lists the runs of a bulk action, and keeps them on request', async () => {
  await addJobs(2);
  expect(await cli('jobs', 'cancel', '--all', '--dry-run')).toContain(`${RUN}.\norchd: pass --keep-scheduled`);
  expect(await cli('jobs', 'cancel', RUN, '--keep-scheduled')).toContain('--keep-scheduled requires --all');
  expect(await cli('jobs', 'cancel', '--all', '--yes', '--keep-scheduled')).toContain('Cancelled 2 jobs.');
  expect(await delayed()).toEqual([RUN]);
});

it('the command line pauses and resumes a declared schedule', async () => {
  expect(await cli('schedules', 'pause', NAME)).toBe(`${NAME} is paused.\n`);
  expect(await delayed()).toEqual([]);
  expect(await cli('schedules', 'resume', NAME)).toContain(TIME);
  await runIsPlanned();
});

describeWith([CHROMIUM], 'declared schedules on the dashboard', () => {
  const browser = new BrowserFixture();
  const open = async (view = 'jobs?state=delayed') => (await browser.open(`${service.url}/dashboard#/${view}`)).page;

  /** Resolves with the text of the confirmation. */
  async function cancelAll(page: Awaited<ReturnType<typeof open>>, count: number): Promise<string | null> {
    await page.check('thead input');
    if (count > 50) await page.click('text=/Select all .*matching/');
    await page.click('text=Cancel…');
    const question = await page.textContent('dialog form');
    await page.getByRole('button', { name: `Cancel ${count} job` }).click();
    return question;
  }

  it.each([
    [2, `1 job of the schedule ${NAME}`],
    [55, '1 job planned by a schedule in code'],
  ])('keeps a run that is selected with %i other jobs', async (count, note) => {
    await addJobs(count);
    const page = await open();
    expect(await cancelAll(page, count)).toContain(note);
    await page.getByText(`Cancelled ${count} jobs`).waitFor();
    expect(await delayed()).toEqual([RUN]);
  });

  it.each([2, 55])('cancels %i runs if nothing else is selected', async (count) => {
    await addJobs(count - 1, (i) => `pay:user-${i}:${TIME}`);
    const page = await open();
    expect(await cancelAll(page, count)).toContain(RUN);
    await page.getByText(`Cancelled ${count} jobs`).waitFor();
    expect(await delayed()).not.toContain(RUN);
  });

  it('pauses and resumes a schedule', async () => {
    const page = await open('schedules');
    await page.getByRole('button', { name: `Pause ${NAME}` }).click();
    await page.getByText('All schedules are paused').waitFor();
    expect(await delayed()).toEqual([]);
    await page.getByRole('button', { name: `Resume ${NAME}` }).click();
    await runIsPlanned();
  });
});
