// An operator opens the dashboard in a real browser, pauses one of ten flooded queues, and deletes its jobs.
import { createStorage } from 'orchd/storage';
import { chromium } from 'playwright-core';
import { startOrchd } from '../lib/processes.mjs';
import { withStorage } from './servers.mjs';

const BATCH = Array.from({ length: 1000 }, (_, i) => ({ queue: `q${i % 10}`, type: 'order', payload: JSON.stringify({ order: i }) }));

async function fill(settings, jobs) {
  const storage = await createStorage(settings);
  await storage.open();
  for (let stored = 0; stored < jobs; stored += BATCH.length) await storage.enqueue(BATCH);
  await storage.close();
}

async function operate(page, url, purged, timed) {
  const button = (name) => page.getByRole('button', { name }).first();
  await timed('overview', () => page.goto(`${url}/dashboard`).then(() => button('Pause q3').waitFor()));
  await timed('pause', () =>
    button('Pause q3')
      .click()
      .then(() => button('Resume q3').waitFor()),
  );
  await timed('list', () => page.goto(`${url}/dashboard#/jobs?queue=q3`).then(() => page.check('thead [type=checkbox]')));
  await button(/^Select all.*matching/).click();
  await timed('count', () =>
    button('Delete…')
      .click()
      .then(() => button(`Delete ${purged} jobs`).click()),
  );
  await Promise.all([
    timed('first progress', () => page.getByText(/^Deleted [1-9]/).waitFor()),
    timed('purge', () => page.getByText(`Deleted ${purged} jobs`).waitFor()),
  ]);
}

export function dashboard(storage, work, quick) {
  const jobs = quick ? 10_000 : 3_000_000;
  async function timed(step, run) {
    const startedMs = performance.now();
    const result = await run();
    console.log(`${storage}, ${jobs} jobs, ${step}: ${((performance.now() - startedMs) / 1000).toFixed(1)} s`);
    return result;
  }
  return withStorage(storage, work, async (settings) => {
    await timed('fill', () => fill(settings, jobs));
    const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name.replace(/[A-Z]/, '-$&').toLowerCase()}`, value]);
    const service = await timed('start', () => startOrchd(flags));
    const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', chromiumSandbox: false });
    try {
      const page = await browser.newPage({ locale: 'en-US' });
      page.setDefaultTimeout(quick ? 30_000 : 1_800_000);
      page.on('response', (response) => response.status() >= 500 && console.log(`${response.status()} from ${response.url()}`));
      await operate(page, service.url, (jobs / 10).toLocaleString('en-US'), timed);
    } finally {
      await Promise.all([browser.close(), service.stop()]);
    }
  });
}
