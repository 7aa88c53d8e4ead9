import { afterEach, expect, it } from '@jest/globals';
import type { JobPageDto, ScheduleDto } from '@orchd/api';
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { describeWith, ServiceFixture } from '../harness/index.js';

const UNKNOWN = 'may or may not have been applied';
const orchd = new ServiceFixture();
const shared = () => orchd.shared('--remote-types', 'mail');
let gateway: Server;

afterEach(async () => {
  gateway.closeAllConnections();
  await once(gateway.close(), 'close');
});

/** Creates a schedule, and a gateway that forwards every request but replaces the response to the first change. */
async function behindGateway(name: string, status: number, body = '<h1>Gateway</h1>') {
  const service = await shared();
  await service.call('PUT', `/schedules/${name}`, { json: { type: 'mail', queue: name, cron: '0 3 1 1 *' } });
  let isLost = false;
  gateway = createServer((incoming, response) => {
    const { method, headers, url = '' } = incoming;
    const loses = !isLost && method !== 'GET' && !url.endsWith('/preview');
    isLost ||= loses;
    const forwarded = request(service.url + url, { method, headers, agent: false }, (answer) => {
      if (loses) answer.resume().on('end', () => response.writeHead(status, { 'retry-after': '0.01' }).end(body));
      else answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
    });
    incoming.pipe(forwarded.on('error', () => response.destroy()));
  });
  await once(gateway.listen(0, '127.0.0.1'), 'listening');
  const jobs = async () => (await service.call<JobPageDto>('GET', `/jobs?queue=${name}`)).body.jobs;
  return { service, jobs, url: `http://127.0.0.1:${(gateway.address() as AddressInfo).port}` };
}

it.each([
  [504, 69, UNKNOWN],
  [503, 0, ''],
])('runs a schedule once from the command line if a gateway responds with %i', async (status, code, message) => {
  const { url, jobs } = await behindGateway(`cli-${status}`, status);
  const command = orchd.launchBare({ flags: ['schedules', 'run', `cli-${status}`, '--url', url] });
  expect(await command.exited).toMatchObject({ code });
  expect(command.stderr).toContain(message);
  expect(await jobs()).toHaveLength(1);
});

describeWith([CHROMIUM], 'the dashboard behind a gateway', () => {
  const { open } = new BrowserFixture();

  it('does not claim that a form has changed nothing after a 504', async () => {
    const { url, service } = await behindGateway('form', 504);
    const { page } = await open(`${url}/dashboard#/schedules?text=form`);
    await page.getByRole('button', { name: 'Edit…' }).click();
    await page.getByLabel('When').fill('2d');
    await page.getByRole('button', { name: 'Save schedule' }).click();
    expect(await page.innerText('dialog [role=alert]')).toMatch(new RegExp(`^A proxy .* 504 .*${UNKNOWN}`));
    expect((await service.call<ScheduleDto>('GET', '/schedules/form')).body.every_ms).toBe(172_800_000);
  });

  it.each([
    [504, '{"statusCode":504,"code":"GATEWAY_TIMEOUT","message":"Timeout"}'],
    [200, '<h1>Sign in</h1>'],
  ])('reports the outcome of a button as unknown after %i %s', async (status, body) => {
    const { url, jobs } = await behindGateway(`button-${status}`, status, body);
    const { page } = await open(`${url}/dashboard#/schedules?text=button-${status}`);
    await page.getByRole('button', { name: 'Run now' }).click();
    expect(await page.innerText('#say p')).toContain(UNKNOWN);
    expect(await jobs()).toHaveLength(1);
  });
});
