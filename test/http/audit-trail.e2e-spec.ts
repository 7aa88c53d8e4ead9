import { expect, it } from '@jest/globals';
import type { AuditDto, BulkStepDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeServices } from '../harness/every-storage.js';
import { describeWith, ServiceFixture } from '../harness/index.js';

const orchd = new ServiceFixture();

describeServices((place) => {
  it('shares one masked audit trail between two services, and merges the steps that each of them took', async () => {
    const { storage, flags = [] } = place();
    const start = () => orchd.start({ storage, flags: [...flags, '--role', 'api'] });
    const first = await start();
    // Only one service can open a WAL.
    const services = [first, storage === 'wal' ? first : await start()];
    await first.post('/jobs/batch', { jobs: [1, 2, 3, 4].map(() => ({ type: 'mail', meta: { password: 'hunter2' } })) });
    await first.post('/queues/default/groups/pause?key=acme');
    let cursor = '';
    for (const service of [...services, ...services]) {
      const { body } = await service.post<BulkStepDto>(`/bulk/cancel?meta=password:hunter2&limit=1${cursor}`);
      cursor = `&as_of=${body.as_of}&cursor=${encodeURIComponent(body.cursor_at_limit ?? '')}`;
    }
    for (const service of services) {
      const { entries } = (await service.call<AuditDto>('GET', '/audit')).body;
      expect(entries.toSorted((a, b) => a.action.localeCompare(b.action))).toMatchObject([
        { action: 'applyBulkAction', count: 4 },
        { action: 'pauseGroup', input: { key: 'acme' }, count: 1 },
      ]);
      expect(JSON.stringify(entries)).toContain('password:[secret]');
      expect(service.stdout + service.stderr).not.toContain('hunter2');
    }
  });

  describeWith([CHROMIUM], 'the audit page', () => {
    const { open } = new BrowserFixture();

    it('words the changes that another service has made', async () => {
      const { storage, flags = [] } = place();
      const start = () => orchd.start({ storage, flags: [...flags, '--role', 'api'] });
      const first = await start();
      const second = storage === 'wal' ? first : await start();
      await first.call('PUT', '/queues/video/groups/override?key=acme', { json: { limit: 27, rate: { jobs: 5, per_ms: 60_000 } } });
      await first.post('/queues/bulk/pause?for_ms=900000');
      const { page } = await open(`${second.url}/dashboard#/audit`);
      await page.locator('table.cards').waitFor();
      expect((await page.locator('table.cards tbody th').allInnerTexts()).slice(0, 2).map((text) => text.replace(/\s+/g, ' '))).toEqual([
        'Pause the queue bulk for=15m',
        'Override a group in video key=acme limit=27 rate=5/1m',
      ]);
    });
  });
});
