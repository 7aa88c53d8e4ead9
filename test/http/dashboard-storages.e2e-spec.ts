import { describe, expect, it } from '@jest/globals';
import type { JobPageDto, QueueSettingsListDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeSharedServices } from '../harness/every-storage.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const orchd = new ServiceFixture();
/** More than a page of the dashboard belongs to each shop. */
const ORDERS = Array.from({ length: 130 }, (_, i) => ({
  id: `order-${1000 + i}`,
  delay_ms: 3_600_000,
  meta: { shop: i % 2 === 0 ? 'north' : 'south' },
  payload: { customer: `customer${i}@example.org` },
  type: 'ship',
}));

describeWith([CHROMIUM], 'the dashboard', () => {
  const { open } = new BrowserFixture();

  function itOperates(start: () => Promise<ServiceProcess>): void {
    it('searches, cancels exactly the matching jobs, and overrides the settings of a queue', async () => {
      const service = await start();
      await service.post('/jobs/batch', { jobs: ORDERS });
      const { page, complaints } = await open(`${service.url}/dashboard#/jobs?state=delayed`);
      const search = (text: string) => page.fill('[name=text]', text).then(() => page.keyboard.press('Enter'));

      await search('shop:north');
      await page.locator('tbody:not(:has-text("south"))', { hasText: 'north' }).waitFor();
      await page.locator('thead [type=checkbox]').check();
      await page.click('text=/Select all.* matching jobs/');
      await page.click('.picked >> text=Cancel…');
      await page.click('dialog button >> text=Cancel 65');
      await page.locator('text=Cancelled 65 jobs').waitFor();
      const { jobs } = (await service.call<JobPageDto>('GET', '/jobs?state=cancelled&limit=200')).body;
      expect(jobs.map(({ id }) => id).sort()).toEqual(ORDERS.filter(({ meta }) => meta.shop === 'north').map(({ id }) => id));

      await page.goto(`${service.url}/dashboard#/jobs?payload=customer77%40`);
      await page.locator('.list:has-text("1 job on this page") tbody', { hasText: 'order-1077' }).waitFor();

      await page.goto(`${service.url}/dashboard#/queues`);
      await page.click('text=Edit…');
      await page.fill('[name=workers]', '3');
      await page.click('text=Save settings');
      await page.locator('td', { hasText: '3 override' }).waitFor();
      await eventually('the override to apply', async () => (await new JobClient(service).stats()).workers.configured === 3);
      await page.getByRole('button', { name: 'Reset' }).click();
      await page.locator('text=Undo').waitFor();
      const { queues } = (await service.call<QueueSettingsListDto>('GET', '/queue-settings')).body;
      expect(queues).toMatchObject([{ queue: 'default', override: null }]);
      expect(complaints).toEqual([]);
    });
  }

  describeSharedServices((place) => {
    itOperates(() => orchd.start({ ...place(), flags: [...place().flags!, '--remote-types', 'ship'] }));
  });

  describe('a service on the remote storage', () => {
    itOperates(async () => {
      const { url } = await orchd.start({ flags: ['--role', 'api', '--remote-types', 'ship'] });
      return orchd.start({ storage: 'remote', flags: ['--remote-url', url, '--remote-types', 'ship'] });
    });
  });
});
