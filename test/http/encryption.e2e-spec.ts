import { describe, expect, it, jest } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobPageDto, ProcessListDto } from 'orchd/api';
import { accessibilityMistakes, AXE, BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, eventually, ServiceFixture, type ServiceProcess } from '../harness/index.js';

// Each test starts several services.
jest.setTimeout(300_000);

const KEY = Buffer.from(Array.from({ length: 32 }, (_, i) => i)).toString('base64');
const KEY_ID = 'ityJ-UGV';
const OTHER_KEY = Buffer.alloc(32, 7).toString('base64');
const PAYLOAD = { shop: 'Oslo', card: 'card-4242' };
const [TOKEN, READER] = ['the-token-of-an-operator', 'the-token-of-a-reader'];
const orchd = new ServiceFixture();

function launch(dataDir: string, keys: string, ...flags: string[]): ServiceProcess {
  return orchd.launch({ dataDir, flags: ['--remote-types', 'mail', ...flags], env: { ORCHD_ENCRYPTION_KEYS: keys } });
}

async function run(service: ServiceProcess, ...flags: string[]): Promise<{ code: number | null; output: string }> {
  const command = orchd.launchBare({ flags, env: { ORCHD_URL: service.url } });
  const { code } = await command.exited;
  return { code, output: command.stdout + command.stderr };
}

/** Stores the waiting job `ready`, and the job `dead`. */
async function addJobs(service: ServiceProcess): Promise<void> {
  const headers = { authorization: `Bearer ${TOKEN}` };
  await service.post('/jobs', { id: 'ready', type: 'mail', payload: PAYLOAD }, headers);
  await service.post('/jobs', { id: 'dead', type: 'simulated', payload: { fail_prob: 1 }, max_attempts: 1 }, headers);
  await service.call('GET', '/jobs/dead?wait_ms=60000', { headers });
}

describe('a service with encryption keys', () => {
  it('reads them from a file, shows only their ids, and exits with 78 if they do not match the storage', async () => {
    const [dataDir, file] = [orchd.folder(), join(orchd.folder(), 'keys')];
    writeFileSync(file, `${KEY}\n`);
    const service = await orchd.start({ dataDir, env: { ORCHD_ENCRYPTION_KEYS_FILE: file } });
    expect((await service.post('/jobs', { work_ms: 0 })).status).toBe(201);
    expect(await service.logged(({ msg }) => msg.includes('is ready'))).toMatchObject({ encryption_key_ids: [KEY_ID] });
    const processes = async () => (await service.call<ProcessListDto>('GET', '/processes')).body.processes;
    await eventually('the first heartbeat', async () => (await processes()).length > 0);
    expect(await processes()).toMatchObject([{ encryption_key_ids: [KEY_ID] }]);
    expect((await run(service, 'processes')).output).toMatch(new RegExp(`ENCRYPTION\\n.* encrypts with ${KEY_ID}\\n$`));
    const responses = await Promise.all(['/readyz', '/stats', '/processes'].map((path) => service.call('GET', path)));

    const client = orchd.launch({ storage: 'remote', flags: ['--remote-url', service.url], env: { ORCHD_ENCRYPTION_KEYS: KEY } });
    expect(await client.exited).toMatchObject({ code: 78 });
    expect(client.stdout + client.stderr).toContain('belongs on the service');
    await service.stop();

    const stranger = launch(dataDir, OTHER_KEY);
    expect(await stranger.exited).toMatchObject({ code: 78 });
    expect(stranger.stdout + stranger.stderr).toContain(`has been used with the keys ${KEY_ID}`);
    const output = [service, client, stranger].map(({ stdout, stderr }) => stdout + stderr).join('') + JSON.stringify(responses);
    for (const key of [KEY, OTHER_KEY]) expect(output).not.toContain(key.slice(0, 16));
  });

  it('explains, lists, cancels and deletes a job after its keys were replaced with none', async () => {
    const dataDir = orchd.folder();
    const first = await launch(dataDir, KEY).ready();
    await addJobs(first);
    await first.stop();
    const service = await launch(dataDir, 'none').ready();
    expect(await service.call('GET', '/jobs/ready')).toMatchObject({ status: 409, body: { code: 'conflict' } });
    const shown = await run(service, 'jobs', 'show', 'ready');
    expect(shown).toEqual({ code: 1, output: expect.stringContaining(`cannot be decrypted. It needs the key ${KEY_ID}`) as unknown });
    expect((await service.call<JobPageDto>('GET', '/jobs?excerpt=true')).body.jobs).toHaveLength(2);
    for (const path of ['/stats', '/errors', '/queues', '/metrics']) expect((await service.call('GET', path)).status).toBe(200);
    expect(await service.post('/jobs/ready/cancel')).toMatchObject({ status: 200, body: { payload: '[cannot be decrypted]' } });
    expect((await service.post('/jobs/dead/delete')).status).toBe(200);
  });

  it('reports the jobs that a bulk retry skips because their key is missing', async () => {
    const dataDir = orchd.folder();
    const first = await launch(dataDir, KEY).ready();
    await addJobs(first);
    await first.post('/jobs/dead/start-over', { payload: {} });
    await first.stop();
    const service = await launch(dataDir, 'none').ready();
    expect((await service.call('GET', '/bulk/retry?all=true')).body).toMatchObject({ skipped: 1, skipped_by: [], missing_key: 1 });
    expect((await run(service, 'jobs', 'retry', '--all', '--yes')).output).toContain('skipping 1 job: 1 whose encryption key is missing');
  });
});

describeWith([CHROMIUM], 'the dashboard of a service with encryption keys', () => {
  const { open, close } = new BrowserFixture();

  it('shows, searches and masks decrypted jobs, and can cancel and delete a job whose key is missing', async () => {
    const dataDir = orchd.folder();
    const first = await launch(dataDir, KEY, '--redact', 'card', '--api-token', `${TOKEN},reader:read:${READER}`).ready();
    await addJobs(first);
    const readable = await open('about:blank', { extraHTTPHeaders: { authorization: `Bearer ${READER}` } });
    await readable.page.goto(`${first.url}/dashboard#/jobs?state=ready&payload=shop:oslo`);
    await readable.page.click('tbody a >> text=mail');
    await readable.page.locator('article >> text=Oslo').waitFor();
    expect(await readable.page.textContent('article')).toContain('[redacted]');
    expect(await readable.page.textContent('body')).not.toContain(PAYLOAD.card);
    await readable.page.goto(`${first.url}/dashboard#/jobs?state=dead&job=dead`);
    await readable.page.locator('article >> text=simulated failure').first().waitFor();
    await readable.page.click('.rail >> text=Workers');
    await readable.page.locator(`text=Encryption: encrypts with ${KEY_ID}`).waitFor();
    expect(readable.complaints).toEqual([]);
    await close();
    await first.stop();

    const service = await launch(dataDir, `none,${OTHER_KEY}`).ready();
    const { page } = await open(`${service.url}/dashboard`, { bypassCSP: true });
    await page.locator('main >> text=[cannot be decrypted]').first().waitFor();
    await page.goto(`${service.url}/dashboard#/jobs?state=ready&job=ready`);
    await page.locator(`article >> text=It needs the key ${KEY_ID}`).waitFor();
    await page.addScriptTag({ path: AXE });
    expect(await accessibilityMistakes(page)).toEqual([]);
    await page.click('article >> text=Cancel job…');
    await page.click('dialog button >> text=/^Cancel (1|the)/');
    await page.locator('article .head >> text=Cancelled').waitFor();
    await page.click('article >> text=Delete…');
    await page.click('dialog button >> text=/^Delete/');
    await page.locator('text=Deleted 1 job').waitFor();
    expect((await service.call('GET', '/jobs/ready')).status).toBe(404);
  });
});
