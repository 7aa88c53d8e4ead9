import { expect, it } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { ServiceFixture, type Answer } from '../harness/index.js';

const LOADGEN = join(import.meta.dirname, '../../apps/loadgen/dist/main.js');
const TOKEN = 'not-a-word-of-any-language';
const orchd = new ServiceFixture();

it('with a token set, the probes are public and every other route requires the token', async () => {
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: TOKEN } });
  const shows = (authorization: string) => ({ json: { work_ms: 1 }, headers: { authorization } });
  const refused = { status: 401, headers: { 'www-authenticate': 'Bearer' }, body: { code: 'unauthorized', statusCode: 401 } };
  for (const path of ['/jobs', '/stats', '/metrics', '/queues', '/openapi.json', '/nothing-there'])
    expect(await service.call('GET', path)).toMatchObject(refused);
  for (const wrong of [TOKEN, `Bearer ${TOKEN}x`, `Bearer ${TOKEN.slice(1)}`, 'Bearer', `Basic ${TOKEN}`])
    expect(await service.call('POST', '/jobs', shows(wrong))).toMatchObject(refused);
  for (const probe of ['/healthz', '/readyz']) expect((await service.call('GET', probe)).status).toBe(200);

  const accepted: Answer = await service.call('POST', '/jobs', shows(`Bearer ${TOKEN}`));
  expect(accepted.status).toBe(201);
  const flags = ['--url', service.url, '--jobs', '20', '--work-ms', '1'];
  const load = async (env: NodeJS.ProcessEnv) => {
    const loadgen = spawn(process.execPath, [LOADGEN, ...flags], { env: { ...process.env, ...env }, stdio: 'ignore' });
    return ((await once(loadgen, 'close')) as [number])[0];
  };
  expect(await load({ ORCHD_API_TOKEN: '' })).toBe(1);
  expect(await load({ ORCHD_API_TOKEN: TOKEN })).toBe(0);
  const stats = await service.call<{ submitted: number }>('GET', '/stats', { headers: { authorization: `bearer ${TOKEN}` } });
  expect(stats.body.submitted).toBe(21);
  expect(service.stdout + service.stderr).not.toContain(TOKEN);
});

it('the service accepts an old and a new token while clients switch over', async () => {
  const [old, other] = [TOKEN, 'the-word-of-another-day'];
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: `${old}, ${other}\n` } });
  const status = async (token: string) => (await service.call('GET', '/stats', { headers: { authorization: `Bearer ${token}` } })).status;
  expect([await status(old), await status(other), await status(`${old},${other}`)]).toEqual([200, 200, 401]);
});

it('a guessable token is an invalid setting, and is not printed', async () => {
  const service = orchd.launchBare({ flags: ['--api-token', 'hunter2'] });
  expect(await service.exited).toMatchObject({ code: 78 });
  expect(service.stderr).toMatch(/--api-token .*16 or more/);
  expect(service.stderr).not.toContain('hunter2');
});

it('named tokens have only their scopes, and payloads are masked for those without `operate`', async () => {
  const secret = (name: string) => `the-secret-of-${name}`;
  const ORCHD_API_TOKEN = `shop:enqueue:${secret('shop')}\nsupport:read:${secret('support')}\nada:read+operate:${secret('ada')}\n`;
  const service = await orchd.start({ env: { ORCHD_API_TOKEN, ORCHD_REDACT: 'headers.*, password' } });
  const by = (name: string) => ({ headers: { authorization: `Bearer ${secret(name)}` } });
  const json = { id: 'a', type: 'http', delay_ms: 3_600_000, payload: { url: 'http://127.0.0.1/', headers: { 'x-key': 'k' } } };
  expect((await service.call('POST', '/jobs', { json, ...by('support') })).status).toBe(403);
  expect((await service.call('POST', '/jobs', { json, ...by('shop') })).status).toBe(201);
  expect((await service.call('GET', '/jobs/a', by('shop'))).status).toBe(403);
  expect((await service.call('GET', '/jobs/a', by('support'))).body).toMatchObject({ payload: { headers: { 'x-key': '[redacted]' } } });
  expect((await service.call('GET', '/jobs/a', by('ada'))).body).toMatchObject({ payload: json.payload });
  expect((await service.call('POST', '/queues/mail/pause', by('support'))).status).toBe(403);
  expect((await service.call('POST', '/queues/mail/pause', by('ada'))).status).toBe(200);

  const audit = async (name: string) => {
    const command = orchd.launchBare({ flags: ['audit'], env: { ORCHD_URL: service.url, ORCHD_API_TOKEN: secret(name) } });
    return [(await command.exited).code, command.stdout + command.stderr];
  };
  expect(await audit('support')).toEqual([0, expect.stringMatching(/ ada +POST \/queues\/mail\/pause +1\n$/)]);
  expect(await audit('shop')).toEqual([77, expect.stringContaining('requires the scope read')]);
  expect(service.stdout + service.stderr).toContain('ada called POST /queues/mail/pause');
  expect(service.stdout + service.stderr).not.toContain('the-secret-of');
});
