// For each incident, the dashboard's headline, `orchd top` and the shipped alerts must agree on what is wrong.
// Set ORCHD_SCREENSHOTS to a directory to see the pages.
import { expect, it, jest } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ActivityDto, JobPageDto, ProcessListDto, QueueListDto, StatsDto } from 'orchd/api';
import type { Page } from 'playwright-core';
import { accessibilityMistakes, AXE, BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { C_COMPILER, command, describeWith, DiskShim, eventually, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { assertAlerts } from './firing-alerts.js';

jest.setTimeout(300_000);

const orchd = new ServiceFixture();
const redis = new RedisFixture();

/** An API process and separate worker processes. */
class Shop {
  readonly directory = orchd.folder();
  readonly outage = { downUntilFile: join(this.directory, 'carrier-is-back') };
  api!: ServiceProcess;

  async open(): Promise<void> {
    this.api = await orchd
      .launchBare({ flags: ['--port', '0', '--role', 'api', '--storage', 'redis', ...redis.flagsFor(this.directory)] })
      .ready();
  }

  startWorker(options = {}): ServiceProcess {
    const [, redisUrl, , redisPrefix] = redis.flagsFor(this.directory);
    const flags = [JSON.stringify({ storage: 'redis', redisUrl, redisPrefix, owner: 'shop', ...options })];
    return orchd.launchBare({ command: [process.execPath, join(import.meta.dirname, 'shop.mjs')], flags });
  }

  async openWithWorker(): Promise<void> {
    this.startWorker();
    await this.open();
    await eventually('the worker', async () => (await this.get<ProcessListDto>('/processes')).processes.length > 0);
  }

  async add(length: number, job: object): Promise<void> {
    expect((await this.api.post('/jobs/batch', { jobs: Array.from({ length }, () => job) })).status).toBeLessThan(300);
  }

  async get<Body>(path: string): Promise<Body> {
    const response = await this.api.call<Body>('GET', path);
    if (response.status !== 200) throw new Error(`GET ${path}: ${JSON.stringify(response)}`);
    return response.body;
  }

  async cli(...flags: string[]): Promise<string> {
    const cli = orchd.launchBare({ flags, env: { ORCHD_URL: this.api.url } });
    expect(await cli.exited).toMatchObject({ code: 0 });
    return cli.stdout;
  }

  done(jobs: number): Promise<unknown> {
    return eventually(`${jobs} done jobs`, async () => (await this.get<StatsDto>('/stats')).done === jobs);
  }
}

interface Incident {
  readonly name: string;
  readonly cause: (shop: Shop) => Promise<unknown>;
  /** The first problem, with its lines joined by spaces. */
  readonly headline: RegExp;
  readonly alerts: readonly string[];
  /** Why the newest job is not running. */
  readonly why?: RegExp;
  readonly followUp?: (shop: Shop, page: Page) => Promise<unknown>;
}

function providerIsDown(name: string, type: string, where: string): Incident {
  return {
    name,
    cause: (shop) => shop.openWithWorker().then(() => shop.add(60, { type, payload: shop.outage })),
    headline: new RegExp(
      `^${type} has been failing${where} since \\d\\d:\\d\\d.* 503 carrier unavailable All of its last \\d+ runs failed. 60 jobs await`,
    ),
    alerts: ['OrchdRunsFail'],
    why: /retry.*503 carrier/,
    async followUp(shop, page) {
      expect(await shop.cli('errors')).toMatch(new RegExp(`60 .* ${type} .* 503 carrier unavailable`));
      await page.click('.first >> text=Show jobs');
      await page.locator('.jobs td', { hasText: '503 carrier unavailable' }).nth(49).waitFor();
      await screenshot(page, `${name}, list`);
      await page.click('text=Pause default');
      await page.getByText(`default is paused after ${type} failed${where}`).waitFor();
      writeFileSync(shop.outage.downUntilFile, '');
      await page.click('button >> text=Resume default');
      await page.getByText('Pause default').waitFor();
      await page.click('text=Run now…');
      await page.locator('dialog button', { hasText: '60 jobs' }).click();
      await shop.done(60);
      await page.click('.rail >> text=Overview');
      await page.locator('h1', { hasText: 'All queues are keeping up' }).waitFor();
    },
  };
}

const INCIDENTS: readonly Incident[] = [
  providerIsDown('a provider is down for a step', 'order', ' at the step ship'),
  providerIsDown('a provider is down for a job', 'label', ''),
  {
    name: 'one tenant fails',
    async cause(shop) {
      await shop.openWithWorker();
      await shop.add(30, { type: 'label', group: { key: 'globex', limit: 2 } });
      await shop.add(10, { type: 'label', group: { key: 'acme', limit: 2 }, payload: shop.outage });
      await shop.done(30);
    },
    headline: /^label has been failing in the group acme since .* 10 jobs await a retry. Pause only acme/,
    alerts: ['OrchdRunsFail'],
    async followUp(shop, page) {
      expect(await page.locator('.first').innerText()).not.toContain('Pause default');
      await page.click('.first button >> text=Pause acme');
      await page.getByText('The group acme is paused after label failed').waitFor();
      await shop.add(1, { type: 'label', group: { key: 'globex', limit: 2 } });
      await shop.done(31);
      await page.click('.first button >> text=Resume acme');
      await page.locator('.first button >> text=Pause acme').waitFor();
    },
  },
  {
    name: 'a newsletter with a few bounces waits for its rate limit',
    async cause(shop) {
      await shop.open();
      await shop.add(6, { type: 'mail', payload: { bounces: true } });
      await shop.add(494, { type: 'mail' });
      shop.startWorker({ queues: { default: { workers: 8, rate: { jobs: 400, perMs: 3_600_000 } } } });
      await shop.done(394);
    },
    headline: /^All queues are keeping up In the last 24 hours, 6 jobs died.* 100 jobs are waiting for the rate limit of default/,
    alerts: [],
    why: /rate limited to 400/,
    followUp: async (shop) => expect(await shop.get('/metrics')).toMatch(/^orchd_expected_deaths\{.*\} 6$/m),
  },
  {
    name: 'jobs become due without workers',
    cause: (shop) => shop.open().then(() => shop.add(20, { type: 'order', delay_ms: 100 })),
    headline: /^20 jobs are waiting, and no listed process is claiming jobs/,
    alerts: ['OrchdJobsWait'],
    why: /No worker process is running/,
  },
  {
    name: 'a queue is paused',
    async cause(shop) {
      await shop.openWithWorker();
      await shop.api.post('/queues/default/pause');
      await shop.add(20, { type: 'order' });
    },
    headline: /^default is paused 20 jobs are waiting/,
    alerts: ['OrchdQueuePaused'],
    why: /default is paused/,
  },
  {
    name: 'a type is misspelled',
    cause: (shop) => shop.openWithWorker().then(() => shop.add(3, { type: 'ordre' })),
    headline: /^No worker of the queue default can run the type ordre \(did you mean order\?\) 3 jobs are waiting/,
    alerts: ['OrchdJobsUnserved', 'OrchdJobsWait'],
    why: /can run the type ordre/,
  },
  {
    name: 'a job crashes its process',
    async cause(shop) {
      await shop.open();
      await shop.add(1, { type: 'upload' });
      for (let crash = 0; crash < 3; crash++) await shop.startWorker({ leaseMs: 2000 }).exited;
      shop.startWorker();
      await eventually('the fourth run', async () => (await shop.get<JobPageDto>('/jobs?state=active')).jobs[0]?.requeues === 3);
    },
    headline: /^A job of type upload seems to crash its process .* requeued 3 times/,
    alerts: ['OrchdJobsCrash'],
    followUp: async (shop) => expect(await shop.cli('errors')).toMatch(/^A job of type upload/),
  },
  {
    name: 'a hung run blocks its schedule',
    async cause(shop) {
      shop.startWorker({ withSchedule: true });
      await shop.open();
    },
    headline:
      /^A run of sync is overdue, and the schedule sync:often is blocked The job sync:often:\S+ has reported no progress for 1\d min/,
    alerts: ['OrchdRunsOverdue'],
  },
  {
    name: 'jobs of a remote worker expire, or die and are removed',
    async cause(shop) {
      shop.api = await orchd
        .launchBare({ flags: ['--port', '0', '--role', 'api', '--storage', 'wal', '--data-dir', orchd.folder()] })
        .ready();
      await shop.add(60, { type: 'reset', payload: shop.outage, max_attempts: 1 });
      await shop.add(20, { type: 'code' });
      shop.startWorker({ storage: 'remote', remoteUrl: shop.api.url, redisUrl: undefined, redisPrefix: undefined });
    },
    headline: /^60 jobs of type reset died in the last hour .* deleted by removeOnDead/,
    alerts: ['OrchdJobsDropped'],
    async followUp(shop, page) {
      await page.getByText('20 jobs of type code expired in the last hour').waitFor();
      expect(await shop.cli('errors')).toContain('20 jobs of type code expired');
    },
  },
  {
    name: 'the disk is slow',
    async cause(shop) {
      const [disk, dataDir] = [new DiskShim(shop.directory), orchd.folder()];
      shop.api = await orchd.start({ storage: 'wal', dataDir, env: disk.env(dataDir) });
      disk.slow({ syncMs: 800 });
      await shop.api.post('/jobs/batch', { jobs: Array.from({ length: 300 }, (_, i) => ({ work_ms: 1, delay_ms: i * 1000 })) });
    },
    headline: /^The storage is slow: a write takes/,
    alerts: ['OrchdStorageSlow'],
  },
  {
    name: 'a busy day has a few failures',
    async cause(shop) {
      await shop.openWithWorker();
      await shop.add(1000, { type: 'order' });
      await shop.add(8, { type: 'order', payload: shop.outage });
      await eventually('the figures', async () => ((await shop.get<ActivityDto>('/activity')).types?.[0]?.runs ?? 0) >= 1008);
    },
    headline: /^All queues are keeping up No jobs died in the last 24 hours. 8 jobs await a retry/,
    alerts: [],
  },
];

async function screenshot(page: Page, name: string): Promise<void> {
  if (process.env.ORCHD_SCREENSHOTS) await page.screenshot({ path: join(process.env.ORCHD_SCREENSHOTS, `${name}.png`) });
}

const oneLine = (text: string) => text.replaceAll(/\s+/g, ' ').trim();

describeWith([CHROMIUM, REDIS, C_COMPILER, command('promtool')], 'the dashboard, the CLI and the alerts', () => {
  const { open } = new BrowserFixture();

  it.each(INCIDENTS)('agree when $name', async ({ name, cause, headline, alerts, why, followUp }) => {
    const shop = new Shop();
    await cause(shop);
    const { page, complaints } = await open(`${shop.api.url}/dashboard`, { bypassCSP: true });
    const shown = async () => oneLine(await page.locator('.first').innerText());
    await eventually('the headline', async () => headline.test(await shown())).catch(async () => expect(await shown()).toMatch(headline));
    await screenshot(page, name);
    const oldestAt = async () => (await shop.get<QueueListDto>('/queues')).queues[0]?.oldest_at;
    const before = await oldestAt();
    expect(oneLine(await shop.cli('top'))).toMatch(headline);
    assertAlerts(alerts, await shop.get('/metrics'), Boolean(before) && before === (await oldestAt()), shop.directory);

    if (why) {
      const [job] = (await shop.get<JobPageDto>('/jobs?order=newest&limit=1')).jobs;
      expect(await shop.cli('jobs', 'show', job!.id)).toMatch(why);
    }
    await page.addScriptTag({ path: AXE });
    expect(await accessibilityMistakes(page)).toEqual([]);
    await followUp?.(shop, page);
    // A list responds with 503 if it has to wait too long for the disk.
    expect(complaints.filter((line) => !line.includes('status of 503'))).toEqual([]);
  });
});
