import { expect, it, jest } from '@jest/globals';
import { createQueue, RateLimited, type HandlerFunction } from 'orchd';
import type { GroupListDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { ClockShim } from '../harness/clock-shim.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

jest.setTimeout(300_000);

const HOUR = 3_600_000;
const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();

/** Starts a service whose jobs of the type `call` run in this process. */
async function startWithHandler(call: HandlerFunction) {
  const service = await orchd.start({ flags: ['--role', 'api', '--remote-types', 'call'] });
  return { service, queue: await createQueue({ storage: 'remote', remoteUrl: service.url, handlers: { call }, log }) };
}

describeWith([CHROMIUM], 'the dashboard', () => {
  const { open } = new BrowserFixture();

  it('marks the period of a day and of a week in which a crash has lost dead jobs', async () => {
    const clock = new ClockShim(orchd.folder());
    const options = { storage: 'wal', dataDir: orchd.folder(), env: clock.env };
    const hour = Math.ceil(Date.now() / HOUR) * HOUR;
    const startAt = (minute: number): Promise<ServiceProcess> => {
      clock.setAhead(Math.round((hour - Date.now()) / 1000) + minute * 60 + 1);
      return orchd.start(options);
    };
    const first = await startAt(1);
    await new JobClient(first).reached(await new JobClient(first).accepted({ work_ms: 0 }), 'done');
    await first.stop();
    const crashed = await startAt(2);
    const jobs = new JobClient(crashed);
    await jobs.reached(await jobs.accepted({ work_ms: 0, fail_prob: 1, max_attempts: 1 }), 'dead');
    await crashed.kill();

    const service = await startAt(3);
    for (const range of ['day', 'week']) {
      const { page, complaints } = await open(`${service.url}/dashboard#/overview?range=${range}`, { timezoneId: 'UTC' });
      await page.getByText('Grey periods are unknown or incomplete').waitFor();
      const figure = (tone: string) => page.locator(`.chart.${tone} div`).innerText();
      expect(await figure('dead')).toMatch(/^Jobs died\s+unknown/);
      expect(await figure('done')).toMatch(/^Jobs done\s+1 since \d\d:01, with gaps/);
      await page.locator('.charts').press('End');
      await page.locator('.chart.done', { hasText: 'at least 1' }).waitFor();
      expect(complaints).toEqual([]);
    }
  });

  it('pauses a queue that a rate limit holds, without offering an undo that would lift the limit', async () => {
    const { service, queue } = await startWithHandler(() => {
      throw new RateLimited(HOUR);
    });
    await using _worker = queue;
    await queue.enqueue({ type: 'call', payload: null });
    const { page } = await open(`${service.url}/dashboard#/queues`);
    await page.getByText('Rate limited,').waitFor();
    expect(await page.getByRole('button', { name: /^(Resume|Pause…) default$/ }).count()).toBe(2);
    await page.click('.rail >> text=Overview');
    await page.locator('.trouble', { hasText: 'default is rate limited' }).getByRole('button', { name: 'Pause default' }).waitFor();
    await page.locator('.queues').getByRole('button', { name: 'Resume default' }).waitFor();
    await page.locator('.queues').getByRole('button', { name: 'Pause default' }).click();
    await page.getByText('Paused default. Running jobs will finish.').waitFor();
    expect(await page.getByRole('button', { name: 'Undo' }).count()).toBe(0);
    await page.locator('.trouble', { hasText: 'default is paused' }).waitFor();
    expect(await page.getByRole('button', { name: 'Pause default' }).count()).toBe(0);
  });

  it('says that pausing a group also stops the workflows that have kept their slots', async () => {
    const { service, queue } = await startWithHandler((_job, ctx) => ctx.sleep('nap', HOUR));
    await using _worker = queue;
    for (const id of ['sleeper', 'next'])
      await queue.enqueue({ id, type: 'call', payload: null, group: { key: 'acme', limit: 1, keepSlot: true } });
    await new JobClient(service).reached('sleeper', 'delayed');
    const { page } = await open(`${service.url}/dashboard#/groups?queue=default`);
    await page.getByRole('button', { name: 'Pause acme' }).click();
    await page.getByText('All others wait, including sleeping workflows.').waitFor();
    await service.post('/jobs/sleeper/run');
    await eventually('the sleeper has given up its slot and waits', async () => {
      const [group] = (await service.call<GroupListDto>('GET', '/queues/default/groups')).body.groups;
      return group?.waiting === 2 && group.slots === 0;
    });
  });

  it('shows the limit in force of a group, and where it comes from', async () => {
    const service = await orchd.start();
    await service.post('/jobs/batch', { jobs: new Array<object>(8).fill({ work_ms: HOUR, group: { key: 'acme', limit: 3 } }) });
    const { page } = await open(`${service.url}/dashboard#/groups?queue=default`);
    const reason = (hasText: RegExp) => page.locator('.groups .reason', { hasText }).waitFor();
    await reason(/At its limit\s+3 slots in use, limit 3 from its jobs/);
    await orchd.command(service, 'groups', 'set', 'default', 'acme', '--limit', '5');
    await reason(/At its limit\s+5 slots in use, limit 5 from the override/);
    await orchd.command(service, 'groups', 'reset', 'default', 'acme');
    await reason(/Over its limit\s+5 slots in use, limit 3 from its jobs/);

    await page.getByRole('button', { name: 'Limits…' }).click();
    await page.getByLabel('Slots').fill('0');
    await page.getByRole('button', { name: 'Save override' }).click();
    expect(await page.innerText('#about-limit.wrong')).toBe('must be a whole number from 1 to 1,000');
  });
});

it('states ranges in plain words on the command line', async () => {
  const service = await orchd.shared();
  const { stderr } = await orchd.command(service, 'groups', 'set', 'default', 'acme', '--limit', '1001');
  expect(stderr).toContain('limit: must be a whole number from 1 to 1,000');
});
