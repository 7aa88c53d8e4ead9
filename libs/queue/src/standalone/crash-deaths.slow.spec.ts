import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createStorage } from '@orchd/storage';
import { createQueue, type Job } from './index.js';

it('announces a job that dies while the log is recovered, to a listener that is added after the start', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'orchd-deaths-'));
  const crashed = await createStorage({ storage: 'wal', dataDir });
  await crashed.open();
  await crashed.enqueue([{ queue: 'default', type: 'import', payload: '"file"', maxRequeues: 0, removeOnDead: true }]);
  await crashed.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000 });
  await crashed.close();

  const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
  const queue = await createQueue({ storage: 'wal', dataDir, log, handlers: { import: () => undefined } });
  try {
    const job = await new Promise<Job>((resolve) => queue.on('dead', resolve));
    expect(job).toMatchObject({ state: 'dead', payload: 'file', error: { code: 'lease_expired' } });
    expect(await queue.get(job.id)).toBeNull();
  } finally {
    await queue.close();
    rmSync(dataDir, { recursive: true });
  }
});
