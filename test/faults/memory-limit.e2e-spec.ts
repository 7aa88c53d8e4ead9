import { expect, it, jest } from '@jest/globals';
import { listAll, ServiceFixture } from '../harness/index.js';

// The test fills the memory of a service.
jest.setTimeout(300_000);

const HEAP_MIB = 200;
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
