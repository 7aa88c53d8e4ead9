import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { copyExample } from '../harness/examples.js';
import { call, describeWith, eventually, freePort } from '../harness/index.js';

// The pipeline runs in several processes, and waits for real rate limits.
jest.setTimeout(300_000);

/** The group's limit, which is also the most calls that can get a 429 in one hold. */
const LIMIT = 4;
/** The mock gives `trial` a new call every 12 seconds. */
const TRIAL_REFILL_MS = 12_000;

const output = { 'mock-model': '', web: '', worker: '' };
type Name = keyof typeof output;
const processes = new Map<Name, ChildProcess>();
let folder: string;
let port: number;
let env: NodeJS.ProcessEnv;

function start(name: Name): void {
  const child = spawn(process.execPath, [`src/${name}.ts`], { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit'] });
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output[name] += text));
  processes.set(name, child);
}

/** Resolves with the exit code. */
async function stop(name: Name, signal: NodeJS.Signals): Promise<number | null> {
  const child = processes.get(name)!;
  if (child.kill(signal)) await once(child, 'exit');
  return child.exitCode;
}

async function submit(customer: string, count: number): Promise<string> {
  const pages = Array.from({ length: count }, (_, i) => `page ${i}`);
  return (await call<{ id: string }>(port, 'POST', '/documents', { json: { customer, pages } })).body.id;
}

const progressOf = async (id: string) => (await call<{ status: string; pagesRead: number }>(port, 'GET', `/documents/${id}`)).body;
const reached = (id: string, status: string) => eventually(`the status ${status}`, async () => (await progressOf(id)).status === status);
const callsOf = (customer: string, status: number) =>
  output['mock-model'].split('\n').filter((line) => line === `${customer} ${status}`).length;

beforeAll(async () => {
  folder = copyExample('documents');
  port = await freePort();
  env = { PORT: String(port), MODEL_PORT: String(await freePort()) };
  for (const name of ['mock-model', 'web'] as const) start(name);
  await eventually('the web process and the model to listen', () => {
    for (const [name, { exitCode }] of processes) if (exitCode !== null) throw new Error(`${name} exited: ${output[name]}`);
    return output.web.includes('listening') && output['mock-model'].includes('listening');
  });
  // The web process now owns the data directory, so killing the worker does not interrupt its calls.
  start('worker');
});

afterAll(async () => {
  await Promise.all([...processes.keys()].map((name) => stop(name, 'SIGKILL')));
  rmSync(folder, { recursive: true, force: true });
});

it('finishes a customer within its quota while another is held, and few calls get a 429', async () => {
  const startedAt = performance.now();
  const trial = await submit('trial', 100);
  await eventually('the first 429', () => callsOf('trial', 429) > 0);
  // The mock allows a burst of 40, so these pages would get a 429 without the group's rate.
  await reached(await submit('acme', 70), 'approval');
  expect([callsOf('acme', 200), callsOf('acme', 429)]).toEqual([70, 0]);
  expect(await progressOf(trial)).toMatchObject({ status: 'children' });
  const holds = 1 + Math.ceil((performance.now() - startedAt) / TRIAL_REFILL_MS);
  expect(callsOf('trial', 429)).toBeLessThanOrEqual(LIMIT * holds);
  await call(port, 'POST', `/admin/jobs/jobs/${trial}/cancel?children=true`);
});

it('keeps an approval that arrives while no worker runs, and publishes once', async () => {
  const id = await submit('globex', 3);
  await reached(id, 'approval');
  await stop('worker', 'SIGKILL');
  for (let click = 0; click < 2; click++) expect(await call(port, 'POST', `/documents/${id}/approval`)).toMatchObject({ status: 204 });
  start('worker');
  await reached(id, 'published');
  await eventually('the output of the worker', () => output.worker.includes('published'));
  expect(output.worker.match(/published .*/g)).toEqual(['published 3 summaries, approved by ada']);
  expect(callsOf('globex', 200)).toBe(3);
});

it('skips an approval without a name that arrives through the admin API', async () => {
  const id = await submit('hooli', 1);
  const send = (json: unknown) => call(port, 'POST', `/admin/jobs/jobs/${id}/signals/approval`, { json });
  for (const value of [{}, { by: 'grace' }]) expect(await send(value)).toMatchObject({ status: 201 });
  await reached(id, 'published');
  await eventually('the output of the worker', () => output.worker.includes('published 1 summaries'));
  expect(output.worker).toContain('published 1 summaries, approved by grace');
});

it('rejects an invalid document and an unknown id', async () => {
  const invalid = await call(port, 'POST', '/documents', { json: { customer: 'acme', pages: [1] } });
  expect(invalid).toMatchObject({ status: 400, body: { error: expect.stringContaining('payload.pages[0]') } });
  expect(await call(port, 'GET', '/documents/unknown')).toMatchObject({ status: 404 });
  expect(await call(port, 'POST', '/documents/unknown/approval')).toMatchObject({ status: 404 });
});

describeWith([CHROMIUM], 'in a browser', () => {
  const { open } = new BrowserFixture();

  it('shows the progress, takes the approval, and links to the dashboard', async () => {
    const { page, complaints } = await open(`http://127.0.0.1:${port}/`);
    await page.fill('[name=customer]', 'initech');
    await page.fill('[name=pages]', '2');
    await page.click('text=Review');
    await page.click('button:text("Approve")');
    await page.locator('output', { hasText: 'published' }).waitFor();
    expect(await page.getAttribute('progress', 'value')).toBe('1');
    await page.click('a:text("initech")');
    await page.locator('article h1', { hasText: 'document.review' }).waitFor();
    expect(complaints).toEqual([]);
  });
});

it('shuts down on SIGTERM', async () => {
  expect([await stop('worker', 'SIGTERM'), await stop('web', 'SIGTERM')]).toEqual([0, 0]);
});
