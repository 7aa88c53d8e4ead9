import { gzipSync } from 'node:zlib';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';

/** Each filter, with a string that appears in its rows but not in those of the previous filter. */
const FILTERS = { 'state=dead': 'mail.send', 'queue=reports': 'report', 'type=bill': 'bill', 'type=rare': 'rare' };
const BATCH = 500;

export async function measurePage(browser, url, { storage, jobs, repeats, runMs, progress }) {
  const visits = [];
  for (let round = 0; round < repeats; round++) visits.push(await visit(browser, url));
  const middle = (figure) => median(visits.map((one) => one[figure]));
  const watched = async () => {
    const page = await browser.newPage();
    await showOverview(page, url);
    return noOpRate(url, runMs).finally(() => page.close());
  };
  await noOpRate(url, runMs);
  const rates = await inTurn(repeats, { closed: () => noOpRate(url, runMs), open: watched }, (turn) =>
    progress(`${storage}: page ${turn}`),
  );
  const ms = { unit: 'ms', digits: 0 };
  return {
    title: storage,
    about:
      `There are ${shown(jobs, 0)} jobs, and a tenth of them are dead. Only the oldest job matches \`type=rare\`. Each time runs until the data is visible. ` +
      'The browser, service, storage and load share the machine. All times are medians, except for the first visit after the start.',
    columns: ['', 'no-op jobs/s'],
    rows: Object.entries(rates).map(([page, values]) => [`page ${page}`, shown(median(values), 0)]),
    figures: [
      figure(`${storage}: overview, first visit`, visits[0].overview, ms),
      figure(`${storage}: overview`, middle('overview'), ms),
      ...Object.keys(FILTERS).map((filter) => figure(`${storage}: filter ${filter}`, middle(filter), ms)),
      figure(`${storage}: jobs/s with the page open / closed`, median(rates.open.map((rate, i) => rate / rates.closed[i]))),
      figure(`${storage}: size of the page, gzipped`, middle('bytes') / 1000, { unit: 'KB', digits: 0 }),
    ],
    runs: { visits, rates },
  };
}

/** Visits the page with an empty cache. */
async function visit(browser, url) {
  const page = await browser.newPage();
  const files = [];
  page.on('response', (response) => response.url().includes('/dashboard') && response.ok() && files.push(response));
  const figures = { overview: await timed(() => showOverview(page, url)), bytes: 0 };
  for (const [filter, type] of Object.entries(FILTERS)) {
    figures[filter] = await timed(async () => {
      await page.evaluate(`location.hash = '#/jobs?${filter}'`);
      await page.waitForFunction((text) => globalThis.document.querySelector('.list tbody')?.textContent.includes(text), type);
    });
  }
  for (const file of files) figures.bytes += gzipSync(await file.body()).length;
  await page.close();
  return figures;
}

async function showOverview(page, url) {
  await page.goto(`${url}/dashboard`, { waitUntil: 'commit' });
  await page.waitForFunction(() => globalThis.document.querySelector('.flow'));
}

async function timed(work) {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

/** Two clients send a batch, wait for its last job, and send the next. */
async function noOpRate(url, runMs) {
  const body = JSON.stringify({ jobs: new Array(BATCH).fill({ work_ms: 0 }) });
  const start = performance.now();
  let done = 0;
  const client = async () => {
    for (; performance.now() - start < runMs; done += BATCH) {
      const { ids } = await (
        await fetch(`${url}/jobs/batch`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
      ).json();
      await (await fetch(`${url}/jobs/${ids.at(-1)}?wait_ms=60000`)).text();
    }
  };
  await Promise.all([client(), client()]);
  return (done * 1000) / (performance.now() - start);
}
