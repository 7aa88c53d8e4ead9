import { expect, it, jest } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { HostApplication } from '../http/host-application.js';

// Each command starts a process, and some tests run many commands.
jest.setTimeout(300_000);

const TOKEN = 'not-a-word-of-any-language';
const BIDI = 'a\u202eb \u001b[31mred';
const orchd = new ServiceFixture();

interface Ran {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

function speaker(service: ServiceProcess, env: NodeJS.ProcessEnv = { ORCHD_API_TOKEN: TOKEN }) {
  return async (...flags: string[]): Promise<Ran> => {
    const process = orchd.launchBare({ flags, env: { ...env, ORCHD_URL: service.url } });
    const { code } = await process.exited;
    return { code, stdout: process.stdout, stderr: process.stderr };
  };
}

/** Runs orchd as "$0" "$@" inside a shell command. */
async function inShell(script: string, flags: string[], env: NodeJS.ProcessEnv = {}): Promise<Ran> {
  const process = orchd.launchBare({ wrapper: ['bash', '-c', script], flags, env });
  const { code } = await process.exited;
  return { code, stdout: process.stdout, stderr: process.stderr };
}

/** Runs a command against a fake service. */
async function withStub(listener: RequestListener, flags: string[], login = ''): Promise<Ran> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  try {
    return await inShell('"$0" "$@"', flags, { ORCHD_URL: `http://${login}127.0.0.1:${(server.address() as AddressInfo).port}` });
  } finally {
    server.closeAllConnections();
    await once(server.close(), 'close');
  }
}

it('lists idle queues in the table of queues, but not in its JSON', async () => {
  const service = await orchd.start({ flags: ['--queues', 'mail,video', '--remote-types', 'far'] });
  const run = speaker(service, {});
  await eventually(
    'the process is listed',
    async () => (await service.call<{ queues: [] }>('GET', '/queue-settings')).body.queues.length > 0,
  );
  expect((await run('queues')).stdout).toMatch(/^QUEUE.*\nmail .*\nvideo .*\nNo queue has jobs or is paused\.\n$/);
  await service.post('/jobs/batch', {
    jobs: ['video', 'orphan'].map((queue) => ({ queue, type: 'far', payload: {}, delay_ms: 3_600_000 })),
  });
  // The service reuses a count that took long, as it can on a busy machine.
  await eventually(
    'the jobs are counted',
    async () => (await service.call<{ queues: [] }>('GET', '/queues?states=all')).body.queues.length > 0,
  );
  const rows = (await run('queues')).stdout.trimEnd().replaceAll(/ +/g, ' ').split('\n');
  expect(rows.slice(1)).toEqual(['orphan 0 - 0 1 0 0', 'video 0 - 0 1 0 0', 'mail 0 - 0 0 0 0']);
  expect(JSON.parse((await run('queues', '--json')).stdout)).toMatchObject([{ queue: 'orphan' }, { queue: 'video' }]);
});

it('lists the queues that have jobs even if their settings cannot be read', async () => {
  const mail = { queue: 'mail', paused: false, oldest_at: null, ready: 0, active: 2, delayed: 0, done: 0, dead: 0, cancelled: 0 };
  const listener: RequestListener = ({ url }, response) => {
    if (url!.startsWith('/queues?')) response.end(JSON.stringify({ queues: [mail], partial: [] }));
    else response.writeHead(403).end(JSON.stringify({ code: 'forbidden', message: 'not allowed' }));
  };
  expect(await withStub(listener, ['queues'])).toEqual({
    code: 0,
    stdout: expect.stringMatching(/^mail +0 +- +2 /m),
    stderr: expect.stringContaining('queues without jobs are not listed: not allowed'),
  });
});

it('an operator can inspect an incident, stop it and retry its jobs from a shell', async () => {
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: TOKEN }, flags: ['--queues', 'default,mail'] });
  const run = speaker(service);
  const jobs = Array.from({ length: 30 }, () => ({ type: 'simulated', payload: { fail_prob: 1 }, queue: 'mail', max_attempts: 1 }));
  const auth = { authorization: `Bearer ${TOKEN}` };
  await service.call('POST', '/jobs/batch', { json: { jobs }, headers: auth });
  const dead = async () =>
    (JSON.parse((await run('jobs', 'list', '--state', 'dead', '--json')).stdout) as { id: string }[]).map(({ id }) => id);
  while ((await dead()).length < jobs.length);

  const ids = await dead();
  const listed = await run('jobs', 'list', '--state', 'dead', '--queue', 'mail', '--limit', '2');
  expect(listed.stdout.trimEnd().split('\n')).toEqual([
    expect.stringMatching(/^ID +STATE/),
    ...ids.slice(0, 2).map((id) => expect.stringContaining(id)),
  ]);
  for (const report of ['errors', 'top']) expect((await run(report)).stdout).toMatch(/^Last 24 hours: \d+ done, 30 died\.$/m);
  expect((await run('errors')).stdout).toMatch(/^ *30 +30( +(\d+ (s|min) ?)+){2} +mail +simulated +[0-9a-f]{12} +simulated failure/m);
  expect((await run('queues')).stdout).toMatch(/^mail +0 +- +0 +0 +0 +30$/m);
  expect(await run('pause', 'mail', '--for', '90m')).toMatchObject({ code: 0, stdout: expect.stringMatching(/^mail is paused for \d/) });
  expect(await run('pause', 'mail')).toMatchObject({ code: 0, stdout: 'mail is paused.\n', stderr: '' });
  expect(await run('jobs', 'retry', '--all', '--text', 'other')).toMatchObject({ code: 0, stdout: 'Retried 0 jobs.\n' });
  expect(await run('jobs', 'retry', '--all', '--limit', '10')).toMatchObject({ code: 0, stdout: 'Retried 10 jobs.\n' });
  expect(await run('jobs', 'retry', '--all', '--text', 'SIMULATED')).toMatchObject({ code: 0, stdout: 'Retried 20 jobs.\n' });
  expect((await run('queues')).stdout).toMatch(/^mail +30 +\d+ s +0 +0 +0 +0 +paused$/m);
  expect(await run('jobs', 'retry', ids[0]!, 'unknown')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('unknown: there is no job unknown'),
  });
  expect(await run('jobs', 'cancel', '--all', '--queue', 'mail')).toMatchObject({ code: 0, stdout: 'Cancelled 30 jobs.\n' });
  expect(await run('jobs', 'delete', ...ids)).toMatchObject({ code: 0, stdout: 'Deleted 30 jobs.\n' });
  expect((await run('top')).stdout).toMatch(/WAITING +DELAYED/);
});

it('adds a job, waits for it and shows it, without letting its text control the terminal', async () => {
  const service = await orchd.shared();
  const run = speaker(service, {});
  expect((await run('enqueue', 'simulated', '{"work_ms":1}', '--wait')).code).toBe(0);
  const failed = await run('enqueue', 'simulated', '{"fail_prob":1}', '--max-attempts', '2', '--wait');
  expect(failed.code).toBe(1);
  const [id] = /[0-9a-f-]{36}/.exec(failed.stdout)!;
  expect((await run('jobs', 'show', id)).stdout).toMatch(
    /^error +failed: simulated failure, \d{4}-.*\nbefore +failed: simulated failure, \d{4}-/m,
  );
  const first = await run('enqueue', 'simulated', '{"work_ms":1}', '--key', BIDI, '--delay', '1h');
  expect(await run('enqueue', 'simulated', '{"work_ms":1}', '--key', BIDI, '--delay', '1h')).toEqual({
    ...first,
    stderr: expect.stringContaining('no job was added'),
  });
  const shown = await run('jobs', 'show', first.stdout.trim());
  expect(shown.stdout).toMatch(/^state +delayed$/m);
  expect(shown.stdout).not.toContain('\u202e');
  expect(shown.stdout).not.toContain('\u001b');
});

it.each([
  [['jobs'], 78, /Usage: orchd jobs/],
  [['jobs', 'list', '--sate', 'dead'], 78, /unknown option '--sate'; did you mean --state/],
  [['jobs', 'retry'], 78, /specify either job IDs or --all/],
  [['enqueue', 'simulated', '{work_ms:1}'], 78, /payload: must be JSON: line 1, column 2/],
  [['enqueue', 'simulated', '{"x":1e999}'], 78, /1e999 does not fit/],
  [['jobs', 'show', ''], 78, /not a valid job ID/],
  [['jobs', 'retry', '.'], 78, /not a valid job ID/],
  [['jobs', 'cancel', '--all', '--queue', '--yes'], 78, /--queue needs a value/],
  [['jobs', 'cancel', 'some-id', '--queue', 'mail'], 78, /--queue requires --all/],
  [['schedules', 'remove', 'nightly'], 78, /unknown command; expected one of list, set/],
  [['postgres', 'migrate', '--grant', 'a', '--grant', 'b'], 78, /--grant can be given only once/],
  [['completion', 'redis://u:hunter2@host'], 78, /^(?!.*hunter2).*shell.*bash, zsh/s],
  [['wal'], 78, /Usage: orchd wal/],
  [['queues', '--url', 'http://127.0.0.1:9'], 69, /no response from http:\/\/127\.0\.0\.1:9/],
])('rejects %j with a reason', async (flags, code, reason) => {
  const process = orchd.launchBare({ flags });
  expect({ ...(await process.exited), stderr: process.stderr }).toMatchObject({ code, stderr: expect.stringMatching(reason) });
});

let completion: ServiceProcess | undefined;

it.each([
  ['jobs', 'jobs'],
  ['jobs r', 'result retry run'],
  ['jobs run', 'run'],
  ['jobs list --state d', 'delayed done dead'],
  ['schedules set --cr', '--cron'],
  ['completion ', 'bash zsh'],
  ['wal salvage data --t', '--to'],
  ['--port 80 --keep-d', '--keep-dead-ms --keep-dead'],
])('bash completes "orchd %s" with %s', async (typed, offered) => {
  completion ??= orchd.launchBare({ flags: ['completion', 'bash'] });
  await completion.exited;
  const words = typed.split(' ').map((word) => `'${word}'`);
  const ask = `COMP_WORDS=(orchd ${words.join(' ')}); COMP_CWORD=${words.length}; _orchd; echo "\${COMPREPLY[*]}"`;
  expect(execFileSync('bash', ['-c', completion.stdout + ask], { encoding: 'utf8' }).trim()).toBe(offered);
});

it('gives a group a rate, and lists, pauses and resumes it', async () => {
  const run = speaker(await orchd.start(), {});
  const enqueue = (rate: string) => run('enqueue', 'simulated', '{}', '--group', 'a/b', '--group-limit', '1', '--group-rate', rate);
  expect(await enqueue('often')).toMatchObject({ code: 78, stderr: expect.stringContaining('--group-rate must be') as unknown });
  expect((await run('groups', 'pause', 'default', 'a/b', '--for', '2h')).stdout).toBe('The group a/b in default is paused.\n');
  const id = (await enqueue('60/1m')).stdout.trim();
  expect((await run('groups', 'list', 'default')).stdout).toMatch(/^a\/b +1 .* paused, [12] h/m);
  await run('groups', 'resume', 'default', 'a/b');
  expect(JSON.parse((await run('jobs', 'show', id, '--json')).stdout)).toMatchObject({ group: { rate: { jobs: 60, per_ms: 60_000 } } });
  expect((await run('groups', 'list', 'default')).stdout).toBe('No group has waiting jobs or is paused.\n');
});

it('overrides one value of a group at a time, lists the override and resets it', async () => {
  const run = speaker(await orchd.start(), {});
  const set = (...flags: string[]) => run('groups', 'set', 'default', 'a/b', ...flags);
  expect(await set()).toMatchObject({ code: 78, stderr: expect.stringContaining('--limit and --rate') as unknown });
  await set('--limit', '10');
  expect((await set('--rate', '60/1m')).stdout).toBe('The group a/b in default has an override: at most 10 at a time and 60 per 1 min.\n');
  await set('--rate', 'none');
  expect((await run('groups', 'list', 'default')).stdout).toMatch(/OVERRIDE\na\/b +0 +- +0 +- +at most 10 at a time and no rate\n$/);
  expect((await run('groups', 'reset', 'default', 'a/b')).stdout).toBe('The group a/b in default has no override.\n');
  expect((await run('groups', 'list', 'default')).stdout).toBe('No group has waiting jobs or is paused.\n');
});

it('lets a job and the jobs of a schedule keep their slots', async () => {
  const run = speaker(await orchd.start(), {});
  const flags = ['--group', 'acme', '--group-limit', '3', '--group-keep-slot'];
  const id = (await run('enqueue', 'simulated', '{}', ...flags)).stdout.trim();
  expect((await run('jobs', 'show', id)).stdout).toContain('acme, at most 3 in progress');
  await run('schedules', 'set', 'sync', 'simulated', '{}', '--every', '1h', ...flags);
  expect((await run('schedules', 'show', 'sync')).stdout).toContain(flags.join(' '));
  expect((await run('enqueue', 'simulated', '{}', '--group-keep-slot')).stderr).toContain('--group-keep-slot requires --group-limit');
});

it('two commands stop an incident and retry its jobs, and a scheduled job can be run now', async () => {
  const service = await orchd.start();
  const run = speaker(service, {});
  const { id, epoch } = JSON.parse(
    (await run('enqueue', 'simulated', '{"fail_prob":1}', '--max-attempts', '1', '--wait', '--json')).stdout,
  ) as { id: string; epoch: number };
  await run('pause', 'default');
  expect(await run('jobs', 'retry', '--all', '--queue', 'default', '--resume')).toMatchObject({ code: 0, stdout: 'Retried 1 job.\n' });
  expect((await service.call<{ epoch: number }>('GET', `/jobs/${id}?wait_ms=30000`)).body.epoch).toBeGreaterThan(epoch);
  const later = (await run('enqueue', 'simulated', '{"work_ms":1}', '--delay', '1h')).stdout.trim();
  expect((await run('jobs', 'list', '--state', 'scheduled')).stdout).toContain(later);
  await run('jobs', 'cancel', later);
  expect((await run('jobs', 'retry', '--all', '--state', 'cancelled', '--dry-run')).stderr).toContain('will wait for that time again');
  expect(await run('jobs', 'retry', later)).toMatchObject({
    code: 0,
    stdout: 'Retried 1 job.\n',
    stderr: expect.stringContaining('1 job will wait for the scheduled time; orchd jobs run'),
  });
  await run('jobs', 'run', later);
  expect((await service.call('GET', `/jobs/${later}?wait_ms=30000`)).body).toMatchObject({ state: 'done' });
});

it('sends a signal, once per key', async () => {
  const service = await orchd.start();
  const run = speaker(service, {});
  await service.call('POST', '/jobs', { json: { id: 'a', type: 'simulated', payload: {}, delay_ms: 3_600_000 } });
  expect(await run('jobs', 'signal', 'a', 'go', '--key', 'a "b"')).toMatchObject({ code: 0, stdout: 'Stored the signal go for job a.\n' });
  expect(await run('jobs', 'signal', 'a', 'go', 'false', '--key', 'a "b"')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('already has'),
  });
  expect(await run('jobs', 'signal', 'a', 'go', 'yes')).toMatchObject({ stderr: expect.stringContaining('value: ') });
  expect(await run('jobs', 'signal', 'b', 'go')).toMatchObject({ code: 1, stdout: '' });
});

it('reports a wrong token', async () => {
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: TOKEN } });
  expect(await speaker(service, {})('queues')).toMatchObject({ code: 77, stderr: expect.stringContaining('ORCHD_API_TOKEN') });
});

it('creates, pauses, runs and deletes a schedule from a shell', async () => {
  const run = speaker(await orchd.start(), {});
  const set = (...flags: string[]) => run('schedules', 'set', 'new-year', 'simulated', '{"work_ms":1}', '--meta', 'tenant=acme', ...flags);
  expect(await set('--cron', '0 25 * * *')).toMatchObject({ code: 78, stderr: expect.stringContaining('cron: ') });
  expect((await set('--cron', '0 9 1 1 *', '--zone', 'Asia/Tokyo')).stdout.match(/-01-01T00:00:00/g)).toHaveLength(3);
  expect(await set('--every', '5m', '--if-version', '0')).toMatchObject({ code: 1, stderr: expect.stringContaining('already exists') });
  expect(await set('--every', '5m', '--meta', 'a=b')).toMatchObject({
    code: 78,
    stderr: expect.stringContaining('--meta can be given only once'),
  });
  await run('schedules', 'pause', 'new-year');
  expect((await run('schedules')).stdout).toMatch(/^new-year +stored +simulated +default +0 9 1 1 \* Asia.Tokyo +none +paused$/m);
  const id = (await run('schedules', 'run', 'new-year')).stdout.trim();
  expect((await run('jobs', 'show', id)).stdout).toMatch(/^meta +tenant=acme$/m);
  await run('schedules', 'delete', 'new-year');
  expect((await run('schedules', 'list', '--json')).stdout).toBe('[]\n');
});

it('sets the options of a schedule, warns when it drops them, and lists schedules in pages', async () => {
  const run = speaker(await orchd.start(), {});
  const set = (name: string, ...flags: string[]) => run('schedules', 'set', name, 'simulated', '{}', '--cron', '@yearly', ...flags);
  await set('user:1', '--overlap', 'skip', '--max-runs', '3', '--priority', '0', '--group', 'a', '--group-limit', '2');
  expect((await set('user:1')).stderr).toContain('dropped: --overlap skip; --max-runs 3; --priority 0; --group a --group-limit 2\n');
  const window = ['--start-at', '2100-01-01T00:00:00.000Z', '--end-at', '2101-06-01T00:00:00.000Z'];
  expect(JSON.parse((await set('user:2', ...window, '--json')).stdout)).toMatchObject({
    next_runs: [Date.UTC(2100, 0), Date.UTC(2101, 0)],
  });
  expect((await set('user:2')).stderr).toContain(`dropped: --start-at ${window[1]}; --end-at ${window[3]}\n`);
  expect((await run('schedules', 'list', '--limit', '1')).stderr).toContain('--after user:1');
  expect(JSON.parse((await run('schedules', 'list', '--after', 'user:1', '--json')).stdout)).toMatchObject([{ name: 'user:2' }]);
});

it('warns when an http schedule stops allowing overlaps because the flag is missing', async () => {
  const run = speaker(await orchd.shared('--role', 'api'), {});
  const set = (...flags: string[]) => run('schedules', 'set', 'hook', 'http', '{"url":"http://127.0.0.1/"}', '--cron', '@yearly', ...flags);
  expect((await set('--overlap', 'allow')).stdout).toContain('--overlap allow');
  expect((await set()).stderr).toContain('dropped: --overlap allow\n');
  expect((await set()).stderr + (await set('--overlap', 'allow')).stderr).not.toContain('dropped');
});

it('warns about input that does not mean what it appears to mean', async () => {
  const service = await orchd.shared();
  const run = speaker(service);
  const first = ['{"work_ms":7}', '--cron', '0 3 * * *', '--zone', 'Europe/Berlin', '--meta', 'a=b', '--missed', '3'];
  expect((await run('schedules', 'set', 'nightly', 'simulated', ...first)).stderr).toBe('');
  const { code, stderr } = await run('schedules', 'set', 'nightly', 'simulated', '{}', '--every', '1h');
  expect(code).toBe(0);
  expect(stderr).toContain('dropped: --zone Europe/Berlin; --missed 3; --meta a=b\n');
  expect((await run('enqueue', 'simulated', '--at', '2020-01-01T00:00:00Z')).stderr).toContain('--at is in the past');
});

it.each([
  [['--older-than', '6M'], {}, 'months or minutes'],
  [['--older-than', '30'], {}, '--older-than 30 has no unit'],
  [['--url', ''], {}, '--url is empty'],
  [[], { ORCHD_API_TOKN: TOKEN }, 'resembles ORCHD_API_TOKEN'],
])('rejects the ambiguous input %j %j', async (flags, env, cause) => {
  const run = speaker(await orchd.shared(), env);
  expect(await run('jobs', 'delete', '--all', '--dry-run', ...flags)).toMatchObject({ code: 78, stderr: expect.stringContaining(cause) });
});

it.each([`printf '"Zo\\xeb"' | "$0" "$@" -`, `"$0" "$@" $'"Zo\\xeb"'`])('rejects a payload that is not UTF-8: %s', async (script) => {
  expect(await inShell(script, ['enqueue', 'greet'])).toMatchObject({ code: 78, stderr: expect.stringContaining('must be UTF-8') });
});

it.each([
  ['queues', '--url', 'http://me:hunter2@127.0.0.1:9'],
  ['queues', '--url', 'http://127.0.0.1:9/hunter2@127.0.0.1'],
  ['queues', '--url', 'http://127.0.0.1:9/?token=hunter2'],
  ['queues', '--url', 'postgres://me:hunter2@127.0.0.1:9'],
  ['queues', '--tokn=hunter2'],
  ['http://me:hunter2@127.0.0.1:9', 'queues'],
])('never prints the password in: %s %s', async (...flags) => {
  const { code, stdout, stderr } = await inShell('"$0" "$@"', flags);
  expect(code).not.toBe(0);
  expect(stdout + stderr).toMatch(/^orchd: (?!.*hunter2).*\n$/);
});

it("accepts the dashboard's address as the address of the service", async () => {
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: TOKEN } });
  for (const path of ['/dashboard', '/dashboard/', '/dashboard#/jobs?state=dead']) {
    const { code, stdout, stderr } = await inShell('"$0" "$@"', ['queues', '--json', '--url', service.url + path], {
      ORCHD_API_TOKEN: TOKEN,
    });
    expect({ path, code, stdout, stderr }).toEqual({ path, code: 0, stdout: '[]\n', stderr: '' });
  }
});

it('keeps the path of an API that an application has mounted at /dashboard', async () => {
  const host = new HostApplication();
  await host.start(`
    import { createServer } from 'node:http';
    import { createHandler } from 'orchd/http';
    const handler = await createHandler(queue, { path: '/admin/jobs/dashboard', token: '${TOKEN}' });
    createServer(handler.node).listen(3000, '127.0.0.1');`);
  try {
    for (const path of ['/dashboard', '/dashboard/dashboard']) {
      const { code, stderr } = await inShell('"$0" "$@"', ['queues', '--url', host.url + path], { ORCHD_API_TOKEN: TOKEN });
      expect({ path, code, stderr }).toEqual({ path, code: 0, stderr: '' });
    }
  } finally {
    await host.stop();
  }
});

it('fails when its output cannot be written', async () => {
  expect(await inShell('"$0" "$@" > /dev/full', ['completion', 'bash'])).toMatchObject({ code: 74 });
});

it('fails when a proxy redirects a POST, which would turn it into a GET', async () => {
  const redirect: RequestListener = ({ method }, response) =>
    response.writeHead(method === 'POST' ? 301 : 200, { location: '/' }).end('{}');
  expect(await withStub(redirect, ['enqueue', 'mail'])).toMatchObject({ code: 69, stdout: '' });
});

it('retries an enqueue with the same idempotency key, and sends the login of the URL to a proxy', async () => {
  const seen: unknown[] = [];
  const busyOnce: RequestListener = ({ headers }, response) => {
    seen.push([headers['idempotency-key'], headers.authorization]);
    response.writeHead(seen.length === 1 ? 503 : 201, { 'retry-after': '0.01' }).end('{"id":"a"}');
  };
  expect(await withStub(busyOnce, ['enqueue', 'mail'], 'me:p%40ss@')).toMatchObject({ code: 0, stdout: 'a\n' });
  expect(seen).toEqual([[expect.any(String), `Basic ${btoa('me:p@ss')}`], seen[0]]);
});

it('fits the list of jobs to a terminal, and keeps one line per job in a pipe', async () => {
  const service = await orchd.start();
  const job = { id: 'order-4711', type: 'simulated', delay_ms: 3_600_000, meta: { note: 'x'.repeat(200) } };
  await service.post('/jobs', job);
  const list = async (script: string) => (await inShell(script, ['jobs', 'list'], { ORCHD_URL: service.url })).stdout.trimEnd().split('\n');
  const lines = await list('script -qec "stty cols 80; $0 $*" /dev/null');
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  expect(lines.join('\n')).toMatch(/^order-4711 +delayed.*^ {2}meta: note=x/ms);
  expect(await list('"$0" "$@"')).toEqual([expect.stringMatching(/META +LAST ERROR$/), expect.stringContaining('note=x')]);
});

it.each([
  [['help'], /^Usage: orchd \[options].*--port.*\nExamples:(\n {2}orchd [^\n]+){3}\n$/s],
  [['help', 'jobs', 'list'], /^Usage: orchd jobs list/],
  [['help', 'pause', '--', 'mail'], /^Usage: orchd pause/],
])('%j only prints the help', async (flags, text) => {
  const ran = await withStub((_, response) => response.writeHead(400).end(), flags);
  expect(ran).toEqual({ code: 0, stdout: expect.stringMatching(text), stderr: '' });
});

it('mentions --handlers for a type that has no handler', async () => {
  expect((await speaker(await orchd.shared(), {})('enqueue', 'hello')).stderr).toMatch(/--remote-types.*--handlers/);
});

it('asks before --all on a terminal, unless --yes is given', async () => {
  const service = await orchd.start();
  const addJob = () => service.call('POST', '/jobs', { json: { type: 'simulated', delay_ms: 3_600_000 } });
  const onTerminal = (typed: string, ...flags: string[]) =>
    inShell(`echo ${typed} | script -qec "$0 $*" /dev/null`, ['jobs', 'cancel', '--all', ...flags], { ORCHD_URL: service.url });
  await addJob();
  expect(await onTerminal('n')).toMatchObject({ code: 1, stdout: expect.stringMatching(/Cancel 1 job\? \[y.N\].*nothing was changed/s) });
  expect(await onTerminal('y')).toMatchObject({ code: 0, stdout: expect.stringContaining('Cancelled 1 job.') });
  await addJob();
  expect(await onTerminal('n', '--yes')).toMatchObject({ code: 0, stdout: expect.stringContaining('Cancelled 1 job.') });
});

it.each([
  ['dead,delayed', ['dead', 'later']],
  ['dead,delayed,ready', ['dead', 'dies', 'later']],
])('deletes exactly the counted jobs with --state %s, although one dies after the count', async (state, counted) => {
  const service = await orchd.start();
  const jobs = new JobClient(service);
  const dying = { type: 'simulated', payload: { work_ms: 0, fail_prob: 1 }, max_attempts: 1 };
  await jobs.reached(await jobs.accepted({ ...dying, id: 'dead' }), 'dead');
  await service.post('/queues/default/pause');
  await jobs.accepted({ ...dying, id: 'dies' });
  await jobs.accepted({ ...dying, id: 'later', delay_ms: 3_600_000 });
  const forward = async (method: string, path: string) => {
    const { body } = await service.call(method, path);
    if (method === 'GET') await service.post('/queues/default/resume').then(() => jobs.reached('dies', 'dead'));
    return JSON.stringify(body);
  };
  const { stdout } = await withStub(
    ({ method, url }, response) => void forward(method!, url!).then((body) => response.end(body)),
    ['jobs', 'delete', '--all', '--state', state, '--json'],
  );
  expect((JSON.parse(stdout) as { changed: string[] }).changed.sort()).toEqual(counted);
});

it.each([
  [['top'], 'max-stale'],
  [['top', '--json'], undefined],
])('%j requests the counts with the Cache-Control header %s', async (flags, expected) => {
  const sent: unknown[] = [];
  const server = createServer(({ url, headers }, response) => {
    if (/^[/](stats|queues|errors)/.test(url!)) sent.push(headers['cache-control']);
    response.writeHead(200, { connection: 'close' }).end('{}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await orchd.launchBare({ flags, env: { ORCHD_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` } }).exited;
  server.close();
  expect(sent).toEqual([expected, expected, expected]);
});

it('lists the largest group first in JSON, even if another is paused', async () => {
  const service = await orchd.start({ flags: ['--role', 'api'] });
  const jobs = ['large', 'large', 'large', 'small', 'small'].map((key) => ({ type: 'mail', group: { key, limit: 1 } }));
  await service.post('/jobs/batch', { jobs });
  await service.post('/queues/default/groups/pause?key=small');
  const { stdout } = await orchd.command(service, 'groups', 'list', 'default', '--limit', '1', '--json');
  expect(JSON.parse(stdout)).toMatchObject({ groups: [{ key: 'large' }] });
});
