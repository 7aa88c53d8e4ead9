// Checks the geometry of every page and dialog. With ORCHD_TEST_SCREENSHOTS=DIR, it also saves a picture of each one in both themes.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith } from '../harness/index.js';

jest.setTimeout(300_000);

/** A screen is reached by opening the address and clicking each selector but the last, which shows that the screen is complete. */
type Screen = [name: string, address: string, ...selectors: string[]];

/** Names without a separator give the browser no place to break a line. */
const FILLER = 'CustomerInvoiceReminder';
const long = (start: string, length = 128) => start.padEnd(length, FILLER);
const [QUEUE, TYPE] = [long('mail', 64), long('send')];
const GROUP = long('tenant', 255);
const job = (id: string) => `jobs?job=${long(id)}`;
const press = (label: string, within = 'main') => `${within} button:has-text("${label}")`;
const dialog = (name: string, address: string, ...clicks: string[]): Screen => [name, address, ...clicks, 'dialog[open]'];
const inPanel = (id: string, label: string) => dialog(`${label} (${id})`, job(id), press(label, 'article'));

const EMPTY: Screen[] = [
  ['overview', 'overview', 'main:has(.charts) >> text=Ready for the first job'],
  ['week', 'overview?range=week', '.charts'],
  ['jobs', 'jobs', '.empty'],
  ['missing job', job('missing'), 'article'],
  ['queues', 'queues', 'main table'],
  ['groups', 'groups', '.empty:not(:text("Loading"))'],
  ['workers', 'workers', 'main table'],
  ['schedules', 'schedules', '.empty'],
  ['audit', 'audit', 'main h1'],
  dialog('New job', 'overview', press('New job')),
  dialog('More filters', 'jobs', press('More filters')),
  dialog('New schedule', 'schedules', press('New schedule')),
];

const FULL: Screen[] = [
  ['overview', 'overview', 'main:has(.charts):has(.why):has(.groups)'],
  ['week', `overview?range=week&queue=${QUEUE}`, '.charts'],
  ['jobs', 'jobs', 'table.jobs'],
  ['dead jobs', 'jobs?state=dead', 'thead input', '.picked'],
  ['retries', `jobs?retrying=true&type=${TYPE}`, 'table.jobs'],
  ['group filter', `jobs?state=delayed&waits=group&queue=${QUEUE}&group=${GROUP}`, 'table.jobs'],
  ...['done', 'dead', 'running', 'parked', 'signal', 'race', 'parent', 'cleaning'].map((id): Screen => [`${id} job`, job(id), 'article']),
  ['queues', 'queues', 'main table'],
  ['groups', `groups?queue=${QUEUE}`, 'table.groups'],
  ['workers', 'workers', 'table.work'],
  ['schedules', 'schedules', press('Run now'), '#say p'],
  ['audit', 'audit', 'main table'],
  dialog('New job', 'jobs', press('New job')),
  dialog('Retry many', 'overview', press('Retry…')),
  dialog('Delete many', `jobs?state=dead&type=${TYPE}`, 'thead input', press('Select all'), press('Delete…')),
  dialog('Edit queue', 'queues', press('Edit…')),
  dialog('Pause queue', 'queues', press('Pause…')),
  dialog('Group limits', `groups?queue=${QUEUE}`, press('Limits…')),
  dialog('Edit schedule', 'schedules', press('Edit…')),
  dialog('Delete schedule', 'schedules', press('Edit…'), press('Delete…', 'dialog')),
  dialog('Edit payload', `jobs?retrying=true&type=${TYPE}`, '.jobs tbody a', press('Edit payload', 'article')),
  inPanel('done', 'Run again'),
  inPanel('done', 'Delete…'),
  inPanel('dead', 'Edit and retry'),
  inPanel('dead', 'Retry from here'),
  inPanel('dead', 'Cancel job'),
  inPanel('undone', 'Start over'),
  inPanel('cleaning', 'Force cancel'),
  inPanel('signal', 'Send signal'),
  inPanel('race', 'Stop waiting'),
  inPanel('parent', 'Stop waiting'),
  inPanel('parent', 'Cancel job'),
  dialog('Retry the parent', `jobs?state=dead&parent=${long('orphan')}`, '.jobs tbody a', 'article button:text-is("Retry")'),
];

/** Each response replaces those of the API. */
const FAILURES: [name: string, status: number, code: string, text: string][] = [
  ['outage', 503, 'storage_unavailable', 'The storage is unavailable'],
  ['start', 503, 'starting', 'waiting for its storage'],
  ['sign-in', 401, 'unauthorized', 'Access token'],
  ['forbidden', 403, 'forbidden', 'You may not view'],
];

/** Runs in the page, and lists what is wrong with its geometry. */
const MEASURE = `(() => {
  const faults = [];
  const isWider = (element) => element && element.scrollWidth > element.clientWidth;
  const isOutside = (element, { left, right }) => element.getBoundingClientRect().left < left || element.getBoundingClientRect().right > right;
  if (isWider(document.documentElement)) faults.push('the page scrolls sideways');
  for (const part of ['article', '.list', '#say']) if (isWider(document.querySelector(part))) faults.push(part + ' overflows');
  for (const id of document.querySelectorAll('.lead .m'))
    if (isOutside(id, id.closest('td').getBoundingClientRect())) faults.push('an id is cut off');
  const dialog = document.querySelector('dialog[open]');
  if (dialog) {
    if ([dialog, ...dialog.querySelectorAll('h1, p, dt, dd, button')].some(isWider)) faults.push('the dialog clips its text');
    const button = dialog.querySelector('.main, .risk');
    const { x, y, width, height } = button.getBoundingClientRect();
    if (![y + 1, y + height - 1].every((edge) => button.contains(document.elementFromPoint(x + width / 2, edge))))
      faults.push('the main button is out of view');
  }
  return [...new Set(faults)];
})()`;

async function faultsOf(page: Page, name: string): Promise<string[]> {
  const faults: string[] = [];
  const directory = process.env.ORCHD_TEST_SCREENSHOTS;
  for (const viewport of [
    { width: 390, height: 844 },
    { width: 1280, height: 720 },
  ]) {
    await page.setViewportSize(viewport);
    faults.push(...(await page.evaluate<string[]>(MEASURE)).map((fault) => `at ${viewport.width} pixels, ${fault}`));
    for (const colorScheme of directory ? (['dark', 'light'] as const) : []) {
      await page.emulateMedia({ colorScheme });
      const path = join(directory!, `${viewport.width}-${colorScheme}-${name.replace(/\W+/g, '-')}.png`);
      await page.screenshot({ path, fullPage: name.endsWith('overview') });
    }
  }
  return faults;
}

describeWith([CHROMIUM], 'the layout of the dashboard', () => {
  const { open } = new BrowserFixture();

  describe.each([
    ['empty', EMPTY],
    ['with the longest names', FULL],
  ])('%s', (content, screens) => {
    let url: string;
    let app: ChildProcess;

    beforeAll(async () => {
      app = fork(join(import.meta.dirname, 'long-names.mjs'), screens === FULL ? [FILLER] : []);
      [url] = (await once(app, 'message')) as [string];
    });

    afterAll(() => {
      app.kill('SIGKILL');
      return once(app, 'exit');
    });

    it.each(screens.map(([name, address, ...selectors]) => ({ name, address, selectors })))(
      'fits $name',
      async ({ name, address, selectors }) => {
        const { page } = await open(`${url}/dashboard#/${address}`);

        for (const selector of selectors.slice(0, -1)) await page.click(selector);
        await page.waitForSelector(selectors.at(-1)!);
        expect(await faultsOf(page, `${content} ${name}`)).toEqual([]);
      },
    );

    if (screens === FULL)
      it.each([
        ['schedules', '.lead a:text-is("InvoiceReminders")'],
        ['overview', '.types a:text-is("SendInvoiceReminder")'],
      ])('keeps an ordinary name on one line in %s', async (address, name) => {
        const { page } = await open(`${url}/dashboard#/${address}`);
        await page.waitForSelector(name);
        for (const width of [340, 760]) {
          await page.setViewportSize({ width, height: 800 });
          expect((await page.locator(name).boundingBox())!.height).toBeLessThan(25);
          expect(await page.evaluate(MEASURE)).toEqual([]);
        }
      });

    it.each(FAILURES)('fits the %s screen', async (name, status, code, text) => {
      const { page } = await open(`${url}/dashboard`);
      await page.waitForSelector('.charts');
      await page.route('**/access', (route) => route.fulfill({ status, json: { code, message: `cannot reach ${long('redis', 253)}` } }));
      await (screens === EMPTY ? page.reload() : page.click('.rail >> text=Jobs'));
      await page.getByText(text).waitFor();
      expect(await faultsOf(page, `${content} ${name}`)).toEqual([]);
    });
  });
});
