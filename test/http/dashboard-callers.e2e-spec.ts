import { expect, it } from '@jest/globals';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, ServiceFixture } from '../harness/index.js';

const CARD = '4242424242424242';
const [ADA, RITA] = ['ada-token-of-this-test', 'rita-token-of-this-test'];
const JOB = { type: 'charge', payload: { card: { number: CARD } } };
const headers = { authorization: `Bearer ${ADA}` };
const orchd = new ServiceFixture();

async function signIn(page: Page, token: string): Promise<void> {
  await page.fill('[name=token]', token);
  await page.keyboard.press('Enter');
}

/** Makes the service see another token than the one that the page sends, as if its owner had been removed or had other scopes. */
async function replaceToken(page: Page, token: string): Promise<void> {
  await page.route('**/*', (route) => {
    const sent = route.request().headers();
    return route.continue(sent.authorization === headers.authorization ? { headers: { ...sent, authorization: `Bearer ${token}` } } : {});
  });
}

describeWith([CHROMIUM], 'a dashboard whose caller changes', () => {
  const { open } = new BrowserFixture();

  async function openAsOperator(hash: string) {
    const env = { ORCHD_API_TOKEN: `ada:read+enqueue+operate:${ADA},rita:read:${RITA}` };
    const service = await orchd.start({ storage: 'memory', env, flags: ['--role', 'api', '--redact', 'card.number'] });
    await service.post('/jobs/batch', { jobs: ['a', 'b', 'c'].map((id) => ({ ...JOB, id })) }, headers);
    await service.call('PUT', '/schedules/bill', { json: { ...JOB, cron: '@yearly' }, headers });
    const { page } = await open(`${service.url}/dashboard#/${hash}`);
    await signIn(page, ADA);
    return { service, page };
  }

  it('shows a reader none of the rows of an operator whose token was removed', async () => {
    const { service, page } = await openAsOperator('jobs?state=ready');
    await page.locator('table.jobs', { hasText: CARD }).waitFor();
    // The row of a deleted job stays in the list, and is no longer refreshed.
    await service.post('/jobs/a/delete', undefined, headers);
    await page.locator('tr.gone', { hasText: CARD }).waitFor();
    await replaceToken(page, 'a-token-that-was-removed');
    await signIn(page, RITA);
    await page.locator('table.jobs', { hasText: '[redacted]' }).waitFor();
    expect(await page.content()).not.toContain(CARD);
  });

  const showsCard = async (page: Page) =>
    (await page.evaluate<string>('[location.href, ...[...document.querySelectorAll("input")].map(({ value }) => value)].join()')).includes(
      CARD,
    ) || (await page.content()).includes(CARD);

  it.each([
    ['signs out', (page: Page) => page.click('text=Sign out').then(() => signIn(page, RITA))],
    ['loses the token', (page: Page) => replaceToken(page, 'a-token-that-was-removed').then(() => signIn(page, RITA))],
    ['is replaced', (page: Page) => replaceToken(page, RITA)],
    ['is replaced during a reload', (page: Page) => page.evaluate(`sessionStorage.setItem('orchd.token', '${RITA}'); location.reload()`)],
  ])('drops the searches of an operator who %s, also from the history', async (_, change) => {
    const { page } = await openAsOperator('jobs');
    const addresses: string[] = [];
    page.on('framenavigated', () => addresses.push(page.url()));
    for (const typed of [`card:${CARD}`, CARD]) {
      await page.fill('[name=text]', typed);
      await Promise.all([page.waitForEvent('framenavigated'), page.keyboard.press('Enter')]);
      await page.getByText('No matching jobs').waitFor();
    }
    await page.getByLabel('In payloads').check();
    await page.locator('table.jobs').waitFor();
    await page.reload();
    expect(await page.inputValue('[name=text]')).toBe(CARD);

    await change(page);
    await page.getByText('signed in as rita').waitFor();
    for (let entry = 0; entry < 3; entry++) {
      await page.getByText('The search of this link is not available').waitFor();
      await page.locator('table.jobs', { hasText: '[redacted]' }).waitFor();
      expect(await showsCard(page)).toBe(false);
      await page.goBack();
    }
    expect(addresses.join() + (await page.evaluate<string>('JSON.stringify(sessionStorage)'))).not.toContain(CARD);
  });

  it("drops the page of a caller whom an application's login redirects", async () => {
    const { page } = await openAsOperator('jobs');
    await page.locator('table.jobs', { hasText: CARD }).waitFor();
    const isApi = ({ pathname }: URL) => !pathname.startsWith('/dashboard');
    await page.route(isApi, (route) => route.fulfill({ status: 302, headers: { location: '/dashboard' } }));
    await page.getByText('responded with a redirect').waitFor();
    expect(await showsCard(page)).toBe(false);
  });

  it('keeps working behind a host that adds a trailing slash to each address, as Next.js can', async () => {
    const { service, page } = await openAsOperator('jobs');
    await page.locator('table.jobs', { hasText: CARD }).waitFor();
    const lacksSlash = ({ pathname }: URL) => !/^\/dashboard|\/$/.test(pathname);
    await page.route(lacksSlash, (route) => {
      const { pathname, search } = new URL(route.request().url());
      return route.fulfill({ status: 308, headers: { location: `${pathname}/${search}` } });
    });
    await service.post('/jobs', { type: 'refund' }, headers);
    await page.reload();
    await page.locator('table.jobs', { hasText: 'refund' }).waitFor();
    expect(await showsCard(page)).toBe(true);
  });

  it('closes the form of an operator who has become a reader', async () => {
    const { page } = await openAsOperator('schedules');
    await page.click('text=Edit…');
    expect(await page.inputValue('[name=payload]')).toContain(CARD);
    await replaceToken(page, RITA);
    await page.getByText('signed in as rita, read-only').waitFor();
    expect(await page.locator('[name=payload]').count()).toBe(0);
  });

  it('drops a running action and its message at Sign out, without asking whether to stay', async () => {
    const { page } = await openAsOperator('jobs?state=ready');
    const prompts: string[] = [];
    page.on('dialog', (prompt) => {
      prompts.push(prompt.type());
      void prompt.accept();
    });
    await page.route('**/cancel?*', () => undefined);
    await page.getByLabel('Select all on this page').check();
    await page.click('text=Cancel…');
    await page.click('dialog >> text="Cancel 3 jobs"');
    await page.locator('#say >> text=Stop').waitFor();
    await page.getByRole('button', { name: 'Sign out' }).press('Enter');
    await page.locator('[name=token]').waitFor();
    expect([prompts, await page.innerText('#say')]).toEqual([[], '']);
  });
});
