import { expect, it } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { as, startApi, TOKENS } from '../api.fixture.js';
import type { JobPageDto } from './job.dto.js';

it('GET /jobs takes several states and a limited offset', async () => {
  const api = await startApi({ tokens: TOKENS });
  try {
    const queue = api.app.get(QueueService);
    await queue.enqueueMany([...'abcd'].map((id, i) => ({ id, type: 'mail', delayMs: (i % 2) * 3_600_000 })));
    await queue.cancel('a');
    const page = (offset: number) => api.call<JobPageDto>('GET', `/jobs?states=ready,delayed&text=mail&offset=${offset}`, as('read'));
    expect((await page(1)).body.jobs).toMatchObject([{ id: 'c' }, { id: 'd' }]);
    expect((await page(10_001)).status).toBe(400);
  } finally {
    await api.app.close();
  }
});
