// Jobs die in one process. Another process, which runs no jobs, lists their groups and retries one of them.
import { expect, it } from '@jest/globals';
import type { BulkStepDto, ErrorsDto, JobPageDto } from '@orchd/api';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeSharedServices } from '../harness/every-storage.js';
import { eventually, ServiceFixture } from '../harness/index.js';

const HANDLER = "export const type = 'sync'; export default ({ payload }) => { throw new Error(payload); };";
/** The first group is larger than a page of a bulk action, so its values are added up from several steps. */
const FAULTS = [
  { status: 503, action: 's3:GetObject', jobs: 500 },
  { status: 503, action: 's3:PutObject', jobs: 35 },
  { status: 404, action: 's3:GetObject', jobs: 7 },
  { status: 401, action: 's3:GetObject', jobs: 6 },
];
const VALUES = [
  { text: 's3:GetObject', jobs: 500 },
  { text: 's3:PutObject', jobs: 35 },
];
const orchd = new ServiceFixture();

describeSharedServices((place) => {
  it('lists the groups of another process with their values, and retries only one status', async () => {
    const folder = orchd.folder();
    writeFileSync(join(folder, 'sync.mjs'), HANDLER);
    const { flags = [], storage } = place();
    const worker = await orchd.start({ storage, flags: [...flags, '--handlers', folder] });
    const api = await orchd.start({ storage, flags: [...flags, '--role', 'api'] });
    const get = async <T>(path: string) => (await api.call<T>('GET', path)).body;
    const idsOf = async (query: string) => (await get<JobPageDto>(`/jobs?limit=1000&${query}`)).jobs.map(({ id }) => id).sort();
    const jobs = FAULTS.flatMap(({ status, action, jobs: length }, fault) =>
      Array.from({ length }, (_, i) => ({
        id: `${status}-${fault}-${i}`,
        type: 'sync',
        max_attempts: 1,
        payload: `${action} of file f${i} failed with token=planted-${i % 2}, statusCode: ${status}`,
      })),
    );
    expect((await worker.post('/jobs/batch', { jobs })).status).toBe(201);
    await eventually('all deaths are listed', async () => (await get<ErrorsDto>('/errors')).looked_at === jobs.length);
    await api.post('/queues/default/pause');

    const { errors } = await get<ErrorsDto>('/errors');
    expect(errors.map(({ error, jobs: size, blanks }) => [error.slice(-3), size, blanks])).toEqual([
      ['503', 535, [{ values: VALUES }]],
      ['404', 7, undefined],
      ['401', 6, undefined],
    ]);
    const { cause } = errors[0]!;
    expect((await orchd.command(api, 'errors')).stdout).toMatch(/statusCode: 503\n +s3:GetObject \(500\), s3:PutObject \(35\)\n +7 /);
    const { blanks } = await get<BulkStepDto>(`/bulk/delete?cause=${cause}&patience_ms=30000`);
    expect(blanks).toEqual([{ values: VALUES }, { values: [] }, { values: [{ text: '[secret]', jobs: 535 }] }]);
    const limited = await orchd.command(api, 'jobs', 'retry', '--all', '--cause', cause, '--limit', '510', '--dry-run');
    expect(limited.stderr).toContain('differ: s3:GetObject (500), s3:PutObject (10)\n');

    const retry = await orchd.command(api, 'jobs', 'retry', '--all', '--cause', cause, '--yes');
    expect([retry.stdout, retry.stderr]).toEqual(['Retried 535 jobs.\n', expect.stringContaining('default is paused')]);
    const ids = jobs.map(({ id }) => id).sort();
    expect(await idsOf('state=ready')).toEqual(ids.filter((id) => id.startsWith('503')));
    expect(await idsOf('state=dead')).toEqual(ids.filter((id) => !id.startsWith('503')));
  });
});
