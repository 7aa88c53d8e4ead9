import { expect, it } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { JobClient, ServiceFixture } from '../harness/index.js';

interface Document {
  readonly paths: Record<string, Record<string, { requestBody?: { content: { 'application/json': { example: object } } } }>>;
  readonly security: readonly object[];
}

const { paths, security } = JSON.parse(readFileSync(join(import.meta.dirname, '../../docs/openapi.json'), 'utf8')) as Document;
const requests = Object.entries(paths).flatMap(([path, operations]) =>
  Object.entries(operations).flatMap(([verb, { requestBody }]) =>
    requestBody ? [{ method: verb.toUpperCase(), path, example: requestBody.content['application/json'].example }] : [],
  ),
);
const orchd = new ServiceFixture();

it('offers the token first, and has requests with a body', () => {
  expect(security).toEqual([{ token: [] }, {}]);
  expect(requests.length).toBeGreaterThan(12);
});

it.each(requests)('$method $path accepts its example', async ({ method, path, example }) => {
  const service = await orchd.shared('--remote-types', 'resize');
  const job = path.endsWith('/start-over') ? { work_ms: 0 } : { type: 'resize', delay_ms: path.startsWith('/work') ? 0 : 3_600_000 };
  const { id } = (await service.post<{ id: string }>('/jobs', job)).body;
  if ('work_ms' in job) await new JobClient(service).reached(id, 'done');
  const claim = () => service.post<{ jobs: { id: string; epoch: number }[] }>('/work/claim', { types: ['resize'], wait_ms: 30_000 });
  const lease = 'epoch' in example ? (await claim()).body.jobs[0]! : undefined;
  const json = { ...example, ...(lease && { id: lease.id, epoch: lease.epoch }) };
  const query = path.includes('/groups/') ? '?key=acme' : '';
  const { status, body } = await service.call(method, path.replace('{id}', id).replace(/{\w+}/, 'default') + query, { json });
  expect({ isAccepted: status < 300, body }).toMatchObject({
    isAccepted: true,
    ...(lease && { body: { status: path.endsWith('extend') ? 'held' : 'ok' } }),
  });
});
