// npm run bench -- dashboard [--quick] [--repeats N] [--only wal,redis,postgres]: measures the dashboard in Chromium with a million jobs.
import { chromium } from 'playwright-core';
import { measurePage } from './dashboard/page.mjs';
import { withFilledService } from './dashboard/service.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';

const STORAGES = ['wal', 'redis', 'postgres'];

const { quick, repeats, parts } = readOptions(STORAGES);
const work = workFolder();
const report = new Report('dashboard', 'The dashboard with a million jobs', work);
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium' });
const run = {
  work,
  repeats,
  jobs: quick ? 20_000 : 1_000_000,
  runMs: quick ? 2000 : 8000,
  progress: (what) => process.stderr.write(`${what}\n`),
};

for (const storage of parts) {
  try {
    report.add(await withFilledService(storage, run, (url) => measurePage(browser, url, { ...run, storage })));
  } catch (error) {
    report.addFailure(storage, error);
  }
}
await browser.close();
report.finish({ keep: !quick && parts.length === STORAGES.length });
