import { expect, it, jest } from '@jest/globals';
import { totalmem } from 'node:os';
import { createStorage } from '@orchd/storage';
import { listAll, ServiceFixture } from '../harness/index.js';

// The test fills the memory of a service.
jest.setTimeout(300_000);

const HEAP_MIB = 200;
const MEMORY_BYTES = Math.min(totalmem(), process.constrainedMemory() || Infinity);
const orchd = new ServiceFixture();

it('jobs that would exhaust the memory are rejected, and the accepted ones survive a restart', async () => {
  const options = { storage: 'wal', dataDir: orchd.folder(), flags: ['--role', 'api'], nodeFlags: [`--max-old-space-size=${HEAP_MIB}`] };
  const service = await orchd.start(options);
  const accepted: string[] = [];
  const payload = 'x'.repeat(1_000_000);
  let refusal;
  while (refusal === undefined) {
    const id = `large-${1000 + accepted.length}`;
    const answer = await service.post('/jobs', { id, type: 'any', payload, delay_ms: 1e9 });
    if (answer.status === 201) accepted.push(id);
    else refusal = answer;
  }
  expect(refusal).toMatchObject({ status: 503, body: { code: 'storage_full' } });
  expect(accepted.length).toBeGreaterThan(HEAP_MIB / 5);
  expect((await service.call('GET', '/readyz')).status).toBe(200);
  await service.kill();
  expect((await listAll(await orchd.start(options))).map(({ id }) => id)).toEqual(accepted);
});

it.each([`--max-old-space-size=128`, `--max-old-space-size-percentage=${(100 * 2 ** 27) / MEMORY_BYTES}`])(
  'jobs take a third of a small heap with %s',
  async (flag) => {
    const service = await orchd.start({ storage: 'memory', flags: ['--role', 'api'], nodeFlags: [flag] });
    const request = { type: 'any', payload: 'x'.repeat(2 ** 20 - 1000), delay_ms: 1e9 };
    let accepted = 0;
    while ((await service.post('/jobs', request)).status === 201) accepted++;
    expect(accepted).toBeGreaterThan(128 / 4);
    expect(accepted).toBeLessThanOrEqual(Math.ceil(128 / 3));
  },
);

it('400 waiting jobs with a step of 1 MiB each fit into a heap of 256 MiB, also after a restart', async () => {
  const flags = ['--role', 'api', '--remote-types', 'any'];
  const options = { storage: 'wal', dataDir: orchd.folder(), flags, nodeFlags: ['--max-old-space-size=256'] };
  const job = { queue: 'default', type: 'any', payload: '1' };
  const ids = Array.from({ length: 400 }, (_, i) => `job-${i}`);
  const valueOf = (id: string): string => id.padEnd(2 ** 20, 'x');
  for (const isFirst of [true, false]) {
    const service = await orchd.start(options);
    const storage = await createStorage({ storage: 'remote', remoteUrl: service.url });
    await storage.open();
    try {
      await storage.enqueue(isFirst ? ids.map((id) => ({ ...job, id })) : [job]);
      for (const lease of isFirst ? await storage.claim({ queue: 'default', limit: 400, owner: 'spec', leaseMs: 600_000 }) : []) {
        await Promise.all([storage.save(lease, 'step', valueOf(lease.id)), storage.release(lease, { inMs: 1e9 })]);
      }
      const isIntact = async (id: string): Promise<boolean> => (await storage.saved(id, { of: 'steps' })).values[0]?.text === valueOf(id);
      if (!isFirst) expect(await Promise.all(ids.map(isIntact))).not.toContain(false);
    } finally {
      await storage.close();
    }
    await service.kill();
  }
});
