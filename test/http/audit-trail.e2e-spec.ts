import { expect, it } from '@jest/globals';
import type { AuditDto, BulkStepDto } from 'orchd/api';
import { describeServices } from '../harness/every-storage.js';
import { ServiceFixture } from '../harness/index.js';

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
});
