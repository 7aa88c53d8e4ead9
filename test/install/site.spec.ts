import { afterAll, beforeAll, expect, it } from '@jest/globals';
import express from 'express';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { parse } from 'yaml';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith } from '../harness/describe-with.js';
import { InstallFixture, run } from './install-fixture.js';

const BASE = '/orchd';

interface Workflow {
  readonly jobs: { readonly build: { readonly steps: readonly { readonly run?: string }[] } };
}

const install = new InstallFixture();

describeWith([CHROMIUM], 'the site that the workflow builds in a fresh clone', () => {
  const browser = new BrowserFixture();
  const clone = install.emptyFolder('clone');
  const site = join(clone, 'reports/site');
  const server = createServer(express().use(BASE, express.static(site)));

  beforeAll(async () => {
    await run(clone, 'git', 'clone', '--quiet', install.repository, '.');
    const { jobs } = parse(readFileSync(join(clone, '.github/workflows/site.yml'), 'utf8')) as Workflow;
    const script = jobs.build.steps.flatMap((step) => step.run ?? []).join('\n');
    await run(clone, 'env', `BASE_PATH=${BASE}`, 'bash', '-e', '-c', script);
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });

  afterAll(() => new Promise((resolve) => server.close(resolve)));

  it('links only to files and anchors that exist below its base path', () => {
    // GitHub Pages does not get hidden files.
    const names = readdirSync(site, { recursive: true, encoding: 'utf8' }).filter((name) => /^[^.].*\.[a-z]+$/.test(name));
    const files = new Map(names.map((name) => [`${BASE}/${name}`, name.endsWith('.html') ? readFileSync(join(site, name), 'utf8') : '']));
    const links = [...files].flatMap(([page, html]) =>
      Array.from(html.matchAll(/<(?:a|img) [^>]*?(?:href|src)="([^":]+)"/g), ([, href]) => ({ page, href: href! })),
    );
    const broken = links.filter(({ page, href }) => {
      const { pathname, hash } = new URL(href, `file://${page}`);
      const target = files.get(pathname.replace(/\/$/, '/index.html'));
      return target === undefined || (hash !== '' && !target.includes(`id="${hash.slice(1)}"`));
    });
    expect(links.length).toBeGreaterThan(5000);
    expect(broken).toEqual([]);
  });

  it('leads from a search to the guide, and omits the API reference and the design decisions', async () => {
    const { page, complaints } = await browser.open(`http://127.0.0.1:${(server.address() as AddressInfo).port}${BASE}/`);
    // The button does nothing until Vue has mounted the page.
    await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill('pause a queue');
    const guide = page.locator('a.result[href*="/guides/workers.html#paus"]');
    await guide.locator('.excerpt').waitFor();
    expect(await page.locator('a.result[href*="/docs/api/"], a.result[href*="/docs/adr/"]').count()).toBe(0);
    await guide.click();
    await page.locator('main pre', { hasText: 'queue.pause(' }).first().waitFor();
    await page.locator('.VPDocAsideOutline a', { hasText: 'Graceful shutdown' }).waitFor({ state: 'attached' });
    expect(complaints).toEqual([]);
  });

  it.each([
    ['stop a running job', 'managing-jobs.html#stopping'],
    ['job status by id', 'managing-jobs.html#checking'],
    ['cron must not overlap', 'schedules.html#preventing'],
    ['cron on several instances', 'schedules.html#cron-on'],
    ['one job at a time for each user', 'groups.html#one-job'],
    ['rate limit', 'workers.html#several'],
    ['retry a failed job', 'handlers.html#retrying'],
    ['run a job every day', 'schedules.html#schedules'],
  ])('answers "%s" in its first three results', async (question, answer) => {
    const { page } = await browser.open(`http://127.0.0.1:${(server.address() as AddressInfo).port}${BASE}/`);
    await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill(question);
    await page.locator(`.results li:nth-child(-n+3) a.result[href*="/guides/${answer}"]`).waitFor();
  });
});
