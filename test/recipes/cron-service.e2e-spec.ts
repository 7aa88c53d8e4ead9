import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { JobPageDto, ScheduleDto } from 'orchd/api';
import { Guide } from '../harness/guide.js';
import { eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

jest.setTimeout(300_000);

const MAIN = join(import.meta.dirname, '../../dist/service/main.js');
const guide = new Guide('guides/http-jobs.md');
const orchd = new ServiceFixture();

interface Receiver {
  readonly host: string;
  readonly requests: (Pick<IncomingMessage, 'method' | 'url' | 'headers'> & { body: string })[];
  /** The statuses of the next responses. Later ones are 200. */
  readonly statuses: number[];
}

const servers: Server[] = [];
let application: Receiver;
let chat: Receiver;

async function receiver(): Promise<Receiver> {
  const [requests, statuses]: [Receiver['requests'], number[]] = [[], []];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      requests.push({ method: request.method, url: request.url, headers: request.headers, body });
      // Some chats quote the path of their webhook.
      response.writeHead(statuses.shift() ?? 200).end(request.url!.includes('s3cret') ? request.url : '');
    });
  });
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { host: `127.0.0.1:${(server.address() as AddressInfo).port}`, requests, statuses };
}

beforeEach(async () => {
  [application, chat] = [await receiver(), await receiver()];
});
afterEach(() => Promise.all(servers.splice(0).map((server) => once(server.close(), 'close'))));

/** Runs command lines with the test's application in place of the guide's. A service replaces the shell, so that it receives signals. */
function shell(lines: string, env: NodeJS.ProcessEnv): ServiceProcess {
  const define = 'orchd() { case $1 in --*) exec "$NODE" "$MAIN" --port 0 "$@";; *) "$NODE" "$MAIN" "$@";; esac; }';
  const local = lines.replace('https://', 'http://').replace('app.example.org', application.host);
  return orchd.launchBare({ command: ['bash', '-ec', `${define}; ${local}`], flags: [], env: { NODE: process.execPath, MAIN, ...env } });
}

function start(dataDir = orchd.folder(), env: NodeJS.ProcessEnv = {}): Promise<ServiceProcess> {
  const settings = { CHAT_WEBHOOK: `http://${chat.host}/hooks/s3cret`, ORCHD_DATA_DIR: dataDir, ...env };
  return shell(guide.section('The first schedule').source(0, 'sh'), settings).ready();
}

async function run(lines: string, service: ServiceProcess): Promise<string> {
  const commands = shell(lines, { ORCHD_URL: service.url });
  expect(await commands.exited).toMatchObject({ code: 0 });
  return commands.stdout + commands.stderr;
}

const createAndTry = guide.section('The first schedule').source(1, 'sh');
const jobsOf = async (service: ServiceProcess, query: string) => (await service.call<JobPageDto>('GET', `/jobs?${query}`)).body.jobs;

it('calls the application, and posts one notice for a schedule that keeps failing', async () => {
  const service = await start();
  application.statuses.push(401, 401);
  chat.statuses.push(502);
  expect(await run(createAndTry, service)).not.toContain('--http-allow');
  await eventually('the first death', async () => (await jobsOf(service, 'state=dead')).length === 1);
  const [{ id }] = (await jobsOf(service, 'state=dead')) as [JobPageDto['jobs'][number]];
  await run('orchd schedules run invoices', service);
  await eventually('the second death', async () => (await jobsOf(service, 'state=dead')).length === 2);
  await eventually('the notice', async () => (await jobsOf(service, 'state=done')).length > 0);
  const notices = await Promise.all((await jobsOf(service, 'type=orchd.notice')).map((job) => new JobClient(service).get(job.id)));
  const deaths = await jobsOf(service, 'state=dead');
  await service.stop();

  expect(application.requests[0]).toMatchObject({ method: 'POST', url: '/invoices', headers: { 'x-secret': 'sesame' } });
  // The hour can change between the two deaths.
  expect(notices).toHaveLength(new Set(deaths.map((job) => new Date(job.finished_at!).getUTCHours())).size);
  const expected: unknown = JSON.parse(guide.section('Notices in a chat').source(0, 'json').replace('ID', id));
  // An id that happens to contain an underscore is quoted as code.
  expect(chat.requests.map(({ body }) => JSON.parse(body.replace(`\`${id}\``, id)) as unknown)).toContainEqual(expected);
  expect(chat.requests[0]).toMatchObject({
    url: '/hooks/s3cret',
    headers: { 'content-type': 'application/json', 'user-agent': expect.stringMatching(/^orchd\//) },
  });
  expect(JSON.stringify(notices) + service.stdout + service.stderr).not.toContain('s3cret');
});

it('posts the death of a remote job from a service without workers', async () => {
  const service = await start(orchd.folder(), { ORCHD_ROLE: 'api', ORCHD_REMOTE_TYPES: 'resize' });
  await service.call('POST', '/jobs', { json: { id: 'a', type: 'resize', max_attempts: 1 } });
  const claim = await service.call<{ jobs: { epoch: number }[] }>('POST', '/work/claim', { json: { queue: 'default' } });
  await service.call('POST', '/work/nack', { json: { id: 'a', epoch: claim.body.jobs[0]!.epoch, message: 'not an image' } });
  await eventually('the notice', () => chat.requests.length > 0);
  expect(JSON.parse(chat.requests[0]!.body)).toEqual({ text: 'orchd: the job a (resize) is dead: not an image' });
});

it('posts a notice before --until-empty exits', async () => {
  const dataDir = orchd.folder();
  const api = await start(dataDir, { ORCHD_ROLE: 'api' });
  await api.call('POST', '/jobs', { json: { type: 'http', payload: { url: `http://${application.host}` } } });
  await api.stop();
  application.statuses.push(401);
  chat.statuses.push(502);
  await (
    await start(dataDir, { ORCHD_UNTIL_EMPTY: 'true' })
  ).exited;
  expect(chat.requests).toHaveLength(2);
});

it('warns about a schedule whose host is not allowed, unless other processes run the jobs', async () => {
  const elsewhere = createAndTry.replace('app.example.org', 'localhost:1').replace(/orchd schedules run.*/, '');
  const service = await start();
  const warning = 'localhost:1 is not listed in --http-allow';
  expect(await run(elsewhere, service)).toContain(warning);
  expect(await run('orchd schedules list', service)).toContain(warning);
  expect(await run(elsewhere, await start(orchd.folder(), { ORCHD_ROLE: 'api' }))).not.toContain(warning);
});

it('sends the same key and time when a run is repeated after a restore', async () => {
  const [dataDir, backup] = [orchd.folder(), join(orchd.folder(), 'backup')];
  // This process runs no schedules, so the backup precedes the run.
  const api = await start(dataDir, { ORCHD_ROLE: 'api' });
  const schedule = { type: 'http', payload: { url: `http://${application.host}` }, every_ms: 86_400_000, start_at: Date.now() + 5000 };
  const { next_runs: nextRuns } = (await api.call<ScheduleDto>('PUT', '/schedules/invoices', { json: schedule })).body;
  await run(`orchd backup ${dataDir} --to ${backup}`, api);
  await api.stop();

  for (const [i, directory] of [dataDir, backup].entries()) {
    const service = await start(directory);
    await eventually('the run', () => application.requests.length > i);
    await service.stop();
  }
  const [first, second] = application.requests.map(({ headers }) => [headers['orchd-job-key'], headers['orchd-scheduled-at']]);
  expect([first, second]).toEqual([[expect.stringMatching(/^[0-9a-f]{32}$/), new Date(nextRuns[0]!).toISOString()], first]);
});
