import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import type { JobPageDto } from 'orchd/api';
import { eventually, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const orchd = new ServiceFixture();
const directory = mkdtempSync(join(tmpdir(), 'orchd-rows-'));
afterAll(() => rmSync(directory, { recursive: true }));

function commandLine(service: ServiceProcess) {
  return async (...flags: string[]) => {
    const process = orchd.launchBare({ flags, env: { ORCHD_URL: service.url } });
    const { code } = await process.exited;
    return { code, stdout: process.stdout, stderr: process.stderr };
  };
}

it('imports a file up to its bad row, continues after the fix, and then finds, changes and deletes the jobs', async () => {
  const service = await orchd.start();
  const run = commandLine(service);
  const file = join(directory, 'jobs.jsonl');
  const rows = Array.from({ length: 1500 }, (_, i) => `{"work_ms":${i % 700}}`);
  const enqueue = (lines: string[]) => {
    writeFileSync(file, lines.join('\r\n'));
    return run('enqueue', 'simulated', '--file', file, '--delay', '1h', '--meta', 'import=7');
  };
  expect(await enqueue(rows.with(1200, '{"work_ms":"slow"}'))).toMatchObject({
    code: 78,
    stdout: 'Enqueued 1,200 jobs.\n',
    stderr: expect.stringMatching(/--from-line 1201\n.*line 1201: payload.work_ms/),
  });
  expect(await enqueue(rows)).toEqual({
    code: 0,
    stdout: 'Enqueued 300 jobs. Skipped 1,200 rows that had been enqueued before.\n',
    stderr: expect.stringMatching(/warning: .* skipped.* --key/),
  });

  await service.post('/jobs', { id: 'mine', type: 'simulated', payload: { work_ms: 1 }, delay_ms: 3_600_000, meta: { order: '4711' } });
  expect(await run('jobs', 'update', 'mine', '{"work_ms":2}', '--priority', '9')).toMatchObject({ code: 0 });
  expect((await run('jobs', 'list', '--meta', 'order=4711', '--excerpt')).stdout).toMatch(/^ID .*\nmine .* order=4711 +\{"work_ms":2\}\n$/);
  const selection = ['--all', '--state', 'scheduled', '--meta', 'import:7'];
  expect((await run('jobs', 'delete', ...selection, '--dry-run')).stdout).toBe('Would delete 1,500 jobs.\n');
  expect((await run('jobs', 'delete', ...selection)).stdout).toBe('Deleted 1,500 jobs.\n');
  expect(await run('jobs', 'result', 'mine', '--timeout', '1ms')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('still delayed'),
  });
  expect((await run('jobs', 'delete', 'mine')).stdout).toBe('Deleted 1 job.\n');
  expect((await service.call<JobPageDto>('GET', '/jobs')).body.jobs).toEqual([]);
});

it('lists jobs by --payload, and rejects a blank text and a bulk action', async () => {
  const service = await orchd.start({ flags: ['--remote-types', 'ship'] });
  const run = commandLine(service);
  await service.post('/jobs/batch', { jobs: [4711, 14711].map((order, i) => ({ id: `job-${i}`, type: 'ship', payload: { order } })) });
  expect((await run('jobs', 'list', '--payload', 'order:4711')).stdout).toMatch(/^ID .*\njob-0 .*\n$/);
  expect(await run('jobs', 'list', '--payload', ' ')).toMatchObject({ stdout: '', stderr: expect.stringContaining('payload: ') });
  expect(await run('jobs', 'cancel', '--all', '--payload', '4711')).toMatchObject({
    code: 78,
    stderr: expect.stringContaining('--payload'),
  });
});

it('waits for a job that is removed when it is done, and keeps only --keep-dead dead jobs', async () => {
  const service = await orchd.start({ flags: ['--keep-dead', '2'] });
  const waited = await commandLine(service)('enqueue', 'simulated', '{"work_ms":0}', '--remove-on-done', '--wait', '--json');
  const { id, state } = JSON.parse(waited.stdout) as { id: string; state: string };
  expect(state).toBe('done');
  expect((await service.call('GET', `/jobs/${id}/result`)).status).toBe(200);
  // The command sends an idempotency key, so an emptied record remains.
  expect((await service.call('GET', `/jobs/${id}`)).body).toMatchObject({ emptied: true, payload: null });
  await service.post('/jobs/batch', { jobs: Array.from({ length: 5 }, () => ({ fail_prob: 1, work_ms: 0, max_attempts: 1 })) });
  const counts = async () => (await service.call('GET', '/queues/default/counts?states=ready,active,dead')).body;
  await eventually('two dead jobs', async () => JSON.stringify(await counts()) === '{"ready":0,"active":0,"dead":2}');
});

it('enqueues each row of a report once if the user follows the advice at a subtotal', async () => {
  const service = await orchd.start({ flags: ['--remote-types', 'sale'] });
  const file = join(directory, 'report.csv');
  const lines = ['Sales,', '', 'shop,sales', 'A,7', 'B,8', 'Subtotal,15', 'C,1', 'D,2'];
  const enqueue = (content: string[], ...flags: string[]) => {
    writeFileSync(file, content.join('\n'));
    return commandLine(service)('enqueue', 'sale', '--file', file, ...flags);
  };
  const { stderr } = await enqueue(lines);
  expect(stderr).toMatch(/Do not remove any of those lines.*--from-line 6\n.*line 6: .*remove it and any later lines/);

  expect(await enqueue(lines.toSpliced(5, 1), '--from-line', '6')).toMatchObject({ code: 0, stdout: 'Enqueued 2 jobs.\n' });
  expect((await service.call<JobPageDto>('GET', '/jobs')).body.jobs).toHaveLength(4);
});
