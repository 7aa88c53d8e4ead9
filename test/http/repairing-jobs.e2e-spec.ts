import { beforeAll, beforeEach, expect, it } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AuditDto, ErrorsDto, JobDto, JobPageDto } from 'orchd/api';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const orchd = new ServiceFixture('file');

const HANDLERS = {
  // A retried job keeps its error, so a flaky leaf fails only once.
  leaf: `export const options = { queue: 'leaves', maxAttempts: 1 };
    export function handle({ payload, error }) {
      if (payload === 'bad' || (payload === 'flaky' && error === null)) throw new Error('broken');
      return payload;
    }`,
  branch: `export function handle({ payload: { depth, width = 1, text = 'flaky' } }, ctx) {
      const child = depth > 1 ? { type: 'branch', payload: { depth: depth - 1, width } } : { type: 'leaf', payload: text };
      return ctx.children('below', new Array(width).fill(child)).results();
    }`,
  sum: 'export const handle = (job, ctx) => ctx.outcomes().results();',
};
const branch = (payload: object) => ({ type: 'branch', payload });

let service: ServiceProcess;
const get = async <Body = JobDto>(path: string) => (await service.call<Body>('GET', path)).body;

beforeAll(async () => {
  const folder = orchd.folder();
  for (const [type, code] of Object.entries(HANDLERS)) writeFileSync(join(folder, `${type}.mjs`), `export const type = '${type}'; ${code}`);
  service = await orchd.start({ flags: ['--handlers', folder, '--queues', 'default,leaves'] });
});

beforeEach(async () => {
  await service.post('/bulk/delete?all=true');
  await service.post('/queues/leaves/resume');
});

/** Lets a tree die, and then pauses the leaves, so that a parent that does not wait for them dies again. */
async function deadTree(request: object): Promise<{ root: string; leaves: string[] }> {
  const jobs = new JobClient(service);
  const { id } = await jobs.reached(await jobs.accepted(request), 'dead');
  await service.post('/queues/leaves/pause');
  return { root: id, leaves: (await get<JobPageDto>('/jobs?type=leaf')).jobs.map((job) => job.id) };
}

/** Leaves dead children behind a parent that is done. */
async function abandonLeaves(count: number): Promise<void> {
  const jobs = new JobClient(service);
  const children = new Array(count).fill({ type: 'leaf', payload: 'bad' });
  await jobs.reached(await jobs.accepted({ type: 'leaf', payload: 'good', children }), 'done');
  // A busy service reuses the groups of an earlier test that had as many dead jobs.
  await eventually('the errors to be grouped', async () => (await get<ErrorsDto>('/errors')).errors[0]?.jobs === count);
}

async function waitsAgain(id: string): Promise<void> {
  await eventually('the root to wait for its children', async () => (await get(`/jobs/${id}`)).waits_for === 'children');
}

async function resultOf(id: string): Promise<unknown> {
  await service.post('/queues/leaves/resume');
  return (await get(`/jobs/${id}?wait_ms=60000`)).result;
}

describeWith([CHROMIUM], 'repairing jobs on the dashboard', () => {
  const browser = new BrowserFixture();
  const open = (query: string) => browser.open(`${service.url}/dashboard#/jobs?${query}`);

  it('retries the parent and the grandparent of a retried child, which wait for it again', async () => {
    const { root, leaves } = await deadTree(branch({ depth: 2 }));
    const { page, complaints } = await open(`job=${leaves[0]}`);
    expect(await page.innerText('#timeline pre')).toMatch(/^broken\n +at .*leaf\.mjs:3:/);
    expect(await page.locator('article h2').allInnerTexts()).not.toContain('Log');
    expect((await page.locator('article button').allInnerTexts()).slice(-2)).toEqual(['Copy as curl', 'Delete…']);
    await page.click('article >> text="Retry"');
    await page.locator('dialog >> text=Retry 2 dead parents too?').waitFor();
    expect(await page.textContent('dialog')).not.toMatch(/would remain|Keep this page open/);
    await page.click('dialog >> text=Retry the parents');
    await waitsAgain(root);
    expect(await resultOf(root)).toEqual([['flaky']]);
    expect(complaints).toEqual([]);
  });

  it('runs a done job again, after stating what repeats', async () => {
    const jobs = new JobClient(service);
    const { id } = await jobs.reached(await jobs.accepted(branch({ depth: 1, text: 'good' })), 'done');
    for (const outcome of ['The job will run again. This is the new job.', 'The job has already been run again.']) {
      const { page, complaints } = await open(`job=${id}`);
      await page.click('article >> text=Run again…');
      expect(await page.innerText('dialog form')).toMatch(/repeats all of the job's work.*: "below"\./);
      await page.click('dialog >> text="Run again"');
      await page.getByText(outcome).waitFor();
      expect([page.url().includes(id), complaints]).toEqual([false, []]);
      await page.click('article dt:text-is("Copy of") + dd a');
      await page.locator('article p.m', { hasText: id }).waitFor();
    }
    expect((await get<JobPageDto>('/jobs?type=branch')).jobs).toHaveLength(2);
  });

  it('warns of other dead children, and offers every parent after a bulk retry', async () => {
    const { root, leaves } = await deadTree(branch({ depth: 2, width: 2 }));
    const { page } = await open(`state=dead&type=leaf&job=${leaves[0]}`);
    await page.click('article >> text="Retry"');
    await page.locator('dialog >> text=2 dead children would remain').waitFor();
    await page.click('dialog >> text=Not now');
    await page.click('#close');
    await page.reload();
    await page.check('thead input');
    await page.click('text=Retry…');
    await page.click('dialog >> text="Retry 3 jobs"');
    await page.locator('dialog >> text=Retry 3 dead parents too?').waitFor();
    expect(await get(`/jobs/${root}`)).toMatchObject({ state: 'dead' });
    await page.click('dialog >> text=Retry the parents');
    await waitsAgain(root);
    expect(await resultOf(root)).toHaveLength(2);
  });

  it.each([2, 11])('warns before it retries %i children whose parent has moved on', async (count) => {
    await abandonLeaves(count);
    const { page, complaints } = await browser.open(`${service.url}/dashboard`);
    await page.getByRole('button', { name: /^Retry/ }).click();
    expect(await page.textContent('dialog form')).toContain(`This includes ${count} jobs whose parent has moved on.`);
    expect(complaints).toEqual([]);
  });

  it('lets an edited child finish before it retries a parent that would not wait', async () => {
    const { root, leaves } = await deadTree({ type: 'sum', children: [{ type: 'leaf', payload: 'bad' }] });
    await service.post(`/jobs/${leaves[0]}/retry`);
    await resultOf(leaves[0]!);
    await service.post('/queues/leaves/pause');
    const { page } = await open(`job=${leaves[0]}`);
    // The child has died twice, and its last error shows only its own stack.
    expect(await page.locator('#timeline pre').nth(1).innerText()).toMatch(/^broken\n +at .*$/);
    await page.click('text=Edit and retry…');
    await page.fill('[name=payload]', '"edited"');
    expect(await page.textContent('dialog')).not.toContain('Start over');
    await page.click('text=Save and retry');
    await page.click('dialog >> text="Retry the parent"');
    await page.locator('text=The parent is retried when its children have finished').waitFor();
    await service.post('/queues/leaves/resume');
    await page.locator('text=Retried the parent').waitFor();
    expect(await resultOf(root)).toEqual(['edited']);
  });

  it('links a job to its copy, warns before its retry, and leaves it out of a selection, which it retries children first', async () => {
    const { root } = await deadTree(branch({ depth: 1 }));
    const { id: copy } = (await service.post<JobDto>(`/jobs/${root}/start-over`)).body;
    await resultOf(copy);
    await service.post('/queues/leaves/pause');
    const { page, complaints } = await open(`state=dead&job=${root}`);
    await page.locator(`article a[title="${copy}"]`).waitFor();
    await page.click('article >> text="Retry"');
    await page.locator('dialog >> text=a retry could do it twice').waitFor();
    await page.click('dialog >> text=Go back');
    await page.check('thead input');
    await page.click('.picked >> text=Retry…');
    await page.locator('dialog >> text=leaves out 2 jobs already started over').waitFor();
    await page.click('dialog >> text="Retry 2 jobs"');
    await waitsAgain(copy);
    expect(await get(`/jobs/${root}`)).toMatchObject({ state: 'dead', no_retry: { reason: 'started_over', copy } });
    expect(complaints).toEqual([]);
  });

  it('says that a cancelled job keeps its scheduled time', async () => {
    const id = await new JobClient(service).accepted({ type: 'leaf', delay_ms: 3_600_000 });
    await service.post(`/jobs/${id}/cancel`);
    const { page, complaints } = await open('state=cancelled');
    await page.check('thead input');
    await page.click('.picked >> text=Retry…');
    await page.locator('dialog >> text=will wait for that time again').waitFor();
    await page.click('dialog >> text=Go back');
    await page.click('.jobs tbody a');
    await page.click('article >> text="Retry"');
    await page.locator('text=Retried 1 job. It is still scheduled for').waitFor();
    expect(await get(`/jobs/${id}`)).toMatchObject({ state: 'delayed' });
    expect(complaints).toEqual([]);
  });

  it('says that steps and children stay after an edit, and starts the job over', async () => {
    const { root } = await deadTree(branch({ depth: 1, text: 'bad' }));
    const { page, complaints } = await open(`job=${root}`);
    await page.click('text=Edit and retry…');
    await page.locator('dialog >> text=Its saved steps and its children stay as they are').waitFor();
    await page.fill('[name=payload]', '{"depth":1,"text":"edited"}');
    await page.click('dialog >> text="Start over"');
    await page.locator('text=Started over').waitFor();
    expect(await resultOf(/job=([^&]+)/.exec(page.url())![1]!)).toEqual(['edited']);
    expect(await get(`/jobs/${root}`)).toMatchObject({ state: 'dead', payload: { text: 'bad' } });
    expect(complaints).toEqual([]);
  });
});

it('the command line points to a dead parent and to start-over', async () => {
  const run = async (...flags: string[]) => {
    const command = orchd.launchBare({ flags: ['jobs', ...flags], env: { ORCHD_URL: service.url } });
    expect(await command.exited).toMatchObject({ code: 0 });
    return command;
  };
  const { root, leaves } = await deadTree(branch({ depth: 1, text: 'bad' }));
  expect((await run('retry', leaves[0]!)).stderr).toContain(`when its children have finished, run: orchd jobs retry ${root}`);
  expect((await run('update', root, '{"depth":1,"text":"good"}')).stderr).toContain(`to repeat them, run: orchd jobs start-over ${root}`);
  const copy = (await run('start-over', root)).stdout.trim();
  expect(await resultOf(copy)).toEqual(['good']);
  expect((await run('show', root)).stdout).toContain(`copy      ${copy}`);
  expect((await run('retry', '--all', '--type', 'branch', '--dry-run')).stderr).toContain('skipping 1 job: 1 already started over');
  expect((await run('retry', '--all', '--type', 'branch', '--force', '--yes')).stdout).toBe('Retried 1 job.\n');
  await resultOf(root);
});

it('the command line and the API report children whose parent has moved on', async () => {
  await abandonLeaves(2);
  const command = orchd.launchBare({ flags: ['jobs', 'retry', '--all', '--dry-run', '--json'], env: { ORCHD_URL: service.url } });
  expect(await command.exited).toMatchObject({ code: 0 });
  expect(command.stderr).toContain('warning: This includes 2 jobs whose parent has moved on.');
  expect(JSON.parse(command.stdout)).toMatchObject({ count: 2, parent_moved_on: 2 });
  expect((await service.post('/bulk/retry?all=true')).body).toMatchObject({ parent_moved_on: 2 });
});

it('starting over is safe to repeat, and is audited without the payload', async () => {
  const { root } = await deadTree(branch({ depth: 1 }));
  const post = (json?: object) => service.post<{ id: string }>(`/jobs/${root}/start-over`, json);
  const json = { payload: { depth: 1, text: 'confidential' } };
  const { status, body } = await post(json);
  expect(status).toBe(201);
  expect(await post(json)).toMatchObject({ status: 200, body: { id: body.id } });
  expect(await post()).toMatchObject({ status: 409, body: { code: 'conflict' } });
  expect(await post({ priority: 1 })).toMatchObject({ status: 400 });
  const { entries } = await get<AuditDto>('/audit');
  expect(entries[0]).toMatchObject({ action: 'startJobOver' });
  expect(JSON.stringify(entries)).not.toContain('confidential');
});

it('a done job runs again only with --done, and only once', async () => {
  const jobs = new JobClient(service);
  const { id } = await jobs.reached(await jobs.accepted({ type: 'leaf', payload: 'good' }), 'done');
  const run = async (...flags: string[]) => {
    const command = orchd.launchBare({ flags: ['jobs', 'start-over', id, ...flags], env: { ORCHD_URL: service.url } });
    return { ...(await command.exited), stdout: command.stdout.trim(), stderr: command.stderr };
  };
  expect(await run()).toMatchObject({ code: 1, stderr: expect.stringContaining('option done') });
  expect(await service.post(`/jobs/${id}/start-over`, { done: 'yes' })).toMatchObject({
    status: 400,
    body: { fields: { done: expect.any(String) } },
  });
  expect(await run('--done', 'false')).toMatchObject({ code: 78, stderr: expect.stringContaining('--done takes no value') });
  const { stdout: copy } = await run('--done');
  expect(await resultOf(copy)).toBe('good');
  expect(await run('--done')).toMatchObject({ code: 0, stdout: copy, stderr: expect.stringContaining('nothing was enqueued') });
});

it('only a token with the scope operate runs a done job again', async () => {
  const scopes = ['read', 'enqueue', 'work', 'operate'];
  const tokenOf = (scope: string) => `${scope}-`.repeat(10);
  const guarded = await orchd.start({ env: { ORCHD_API_TOKEN: scopes.map((scope) => `${scope}:${scope}:${tokenOf(scope)}`).join(',') } });
  const call = (scope: string, path: string, json?: object) =>
    guarded.call<JobDto>(json ? 'POST' : 'GET', path, { json, headers: { authorization: `Bearer ${tokenOf(scope)}` } });
  const { id } = (await call('enqueue', '/jobs', { type: 'simulated' })).body;
  expect((await call('read', `/jobs/${id}?wait_ms=60000`)).body.state).toBe('done');
  const statuses: number[] = [];
  for (const scope of scopes) statuses.push((await call(scope, `/jobs/${id}/start-over`, { done: true })).status);
  expect(statuses).toEqual([403, 403, 403, 201]);
});
