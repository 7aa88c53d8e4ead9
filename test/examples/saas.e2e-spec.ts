import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { JobDto } from 'orchd/api';
import pg from 'pg';
import { chromium } from 'playwright-core';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { BROWSER, CHROMIUM } from '../harness/browser.js';
import { compileExample } from '../harness/examples.js';
import { call, describeWith, eventually, freePort } from '../harness/index.js';

const SOURCE = join(import.meta.dirname, '../../examples/saas');

const csvOf = (rows: number, ...more: string[]): string =>
  ['email,name', ...Array.from({ length: rows }, (_, i) => `c${i}@example.org,Contact ${i}`), ...more].join('\r\n');

describePostgres('examples/saas', () => {
  const output = { web: '', worker: '', 'fake-crm': '' };
  const processes = new Map<keyof typeof output, ChildProcess>();
  let server: PostgresServer;
  let folder: string;
  let port: number;
  let admin: User;

  type User = Awaited<ReturnType<typeof signUp>>;

  async function signUp(email: string) {
    const { status, headers, body } = await call(port, 'POST', '/signup', { json: { email } });
    if (status !== 201) throw new Error(`the sign-up returned ${status} ${JSON.stringify(body)}\n${output.web.slice(-3000)}`);
    const cookie = headers['set-cookie']![0]!.split(';')[0]!;
    const [{ id }] = (await server.do(`SELECT id FROM users WHERE email = '${email}'`)) as [{ id: string }];
    const send = <T>(method: string, path: string, json?: unknown) => call<T>(port, method, path, { json, headers: { cookie } });
    const upload = async (body: string) =>
      (await call<{ id: string }>(port, 'POST', '/imports', { body, headers: { cookie, 'content-type': 'text/csv' } })).body.id;
    return { id, cookie, send, upload };
  }

  async function jobsOf(type: string, user?: User): Promise<JobDto[]> {
    const { jobs } = (await admin.send<{ jobs: JobDto[] }>('GET', `/orchd/jobs?type=${type}&limit=1000`)).body;
    const whole = await Promise.all(jobs.map(async ({ id }) => (await admin.send<JobDto>('GET', `/orchd/jobs/${id}`)).body));
    return whole.filter(({ payload }) => !user || (payload as { userId: string }).userId === user.id);
  }

  function mailsTo(email: string): { subject: string; body: string }[] {
    const mails = Array.from(
      output.worker.matchAll(/\[Mailer\] (.*)\n/g),
      ([, json]) => JSON.parse(json!) as Record<'to' | 'subject' | 'body', string>,
    );
    return mails.filter(({ to }) => to === email);
  }

  /** Blocks the import of one row, by inserting its contact in a transaction that stays open until the returned function is called. */
  async function block(userId: string, row: number): Promise<() => Promise<void>> {
    const client = new pg.Client(server.url());
    await client.connect();
    await client.query(`BEGIN; INSERT INTO contacts VALUES ('${userId}', 'c${row}@example.org', 'blocked')`);
    return () => client.end();
  }

  /** Collects the text of an import's event stream. */
  async function follow({ cookie }: User, id: string): Promise<{ text: string; closed: Promise<void> }> {
    const response = await fetch(`http://127.0.0.1:${port}/imports/${id}/events`, { headers: { cookie } });
    const sink = new WritableStream<string>({
      write: (text) => {
        stream.text += text;
      },
    });
    const stream = { text: '', closed: response.body!.pipeThrough(new TextDecoderStream()).pipeTo(sink) };
    return stream;
  }

  beforeAll(async () => {
    folder = compileExample('saas');
    server = await PostgresServer.start('fsync=off');
    await server.do(readFileSync(join(SOURCE, 'schema.sql'), 'utf8'));
    port = await freePort();
    const CRM_URL = `http://127.0.0.1:${await freePort()}`;
    const env = { DATABASE_URL: server.url(), PORT: String(port), CRM_URL, TRACES: 'console', NO_COLOR: '1' };
    for (const name of ['web', 'worker', 'fake-crm'] as const) {
      const child = spawn(process.execPath, [`dist/${name}.js`], { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit'] });
      child.stdout.setEncoding('utf8').on('data', (text: string) => (output[name] += text));
      processes.set(name, child);
    }
    await eventually('the web process and the CRM to listen', async () => {
      for (const [name, { exitCode }] of processes) if (exitCode !== null) throw new Error(`${name} exited: ${output[name]}`);
      return output['fake-crm'].includes('listening') && (await call(port, 'GET', '/').catch(() => null));
    });
    admin = await signUp('admin@example.org');
    await server.do('UPDATE users SET is_admin = true');
  });

  afterAll(async () => {
    const running = [...processes.values()].filter((child) => child.kill('SIGKILL'));
    await Promise.all(running.map((child) => once(child, 'close')));
    await server.stop();
    rmSync(folder, { recursive: true });
  });

  it('commits a welcome mail only together with its user, and continues its trace in the worker', async () => {
    expect((await call(port, 'POST', '/signup', { json: { email: 'admin@example.org' } })).status).toBe(409);
    expect((await call(port, 'POST', '/signup', { json: { email: 'nobody' } })).status).toBe(400);
    const jobs = await jobsOf('mail.deliver');
    expect(jobs).toMatchObject([{ queue: 'mail', max_attempts: 8, payload: { to: 'admin@example.org', subject: 'Welcome' } }]);
    await eventually('the mail', () => mailsTo('admin@example.org').length === 1);
    const span = `traceId: '${jobs[0]!.meta.traceparent!.split('-')[1]}'`;
    await eventually('a span of the trace in each process', () => output.web.includes(span) && output.worker.includes(span));
  });

  it("serves orchd's dashboard and API to administrators only", async () => {
    const user = await signUp('curious@example.org');
    const answers = [call(port, 'GET', '/orchd/jobs'), user.send('GET', '/orchd/jobs'), admin.send('GET', '/orchd/jobs')];
    expect((await Promise.all(answers)).map(({ status }) => status)).toEqual([401, 403, 200]);
    expect((await admin.send('GET', '/orchd/dashboard')).status).toBeLessThan(400);
  });

  it('runs a small import past a large one, streams progress to its owner, and mails one summary', async () => {
    const [large, small] = [await signUp('large@example.org'), await signUp('small@example.org')];
    const [unblockFirst, unblockSecond] = [await block(large.id, 0), await block(large.id, 1)];
    const id = await large.upload(csvOf(28, 'not an address,Nobody', 'ada@example.org,"Lovelace, ""Ada"""'));
    const stream = await follow(large, id);
    await eventually('the rows to be enqueued', () => stream.text.includes('{"finished":0,"total":30}'));

    await small.upload(csvOf(2));
    await eventually("the small import's summary", () => mailsTo('small@example.org').at(-1)?.subject === 'Imported 2 of 2 contacts');
    expect(await server.do(`SELECT email FROM contacts WHERE user_id = '${large.id}'`)).toEqual([]);
    expect((await small.send('GET', `/imports/${id}/events`)).status).toBe(404);

    await unblockFirst();
    await eventually('all rows but one', () => stream.text.includes('{"finished":29,"total":30}'));
    await unblockSecond();
    await stream.closed;
    expect(stream.text).toContain('{"state":"done","summary":{"imported":29,"rejected":1}}');

    const found = async () => (await large.send<object[]>('GET', '/contacts?q=lovelace')).body;
    await eventually('the index and the summary', async () => (await found()).length > 0 && mailsTo('large@example.org').length > 1);
    expect(await found()).toEqual([{ email: 'ada@example.org', name: 'Lovelace, "Ada"' }]);
    expect(mailsTo('large@example.org').slice(1)).toMatchObject([
      { subject: 'Imported 29 of 30 contacts', body: 'line 30 needs an email address and a name' },
    ]);
  });

  it("waits for the CRM's rate limit without using attempts", async () => {
    const user = await signUp('limited@example.org');
    await user.upload(csvOf(26));
    await eventually('all contacts', () => output['fake-crm'].split(`204 PUT /accounts/${user.id}/`).length > 26);
    expect(output['fake-crm']).toContain('429 PUT');
    expect((await jobsOf('crm.sync')).filter(({ attempts }) => attempts > 0)).toEqual([]);
  });

  it('sends the current name when an old job is retried', async () => {
    const user = await signUp('renamer@example.org');
    const rename = (name: string) => user.send('PUT', '/contacts/bob@example.org', { name });
    const sent = () => Array.from(output['fake-crm'].matchAll(/^204 PUT \S+bob%40example.org (.*)\n/gm), ([, body]) => body);
    await admin.send('POST', '/orchd/queues/crm/pause');
    await rename('Old');
    const [old] = await jobsOf('crm.sync', user);
    await admin.send('POST', `/orchd/jobs/${old!.id}/cancel`);
    await admin.send('POST', '/orchd/queues/crm/resume');
    await rename('New');
    await eventually('the new name', () => sent().length > 0);
    await admin.send('POST', `/orchd/jobs/${old!.id}/retry`);
    await eventually('the retried job', () => sent().length > 1);
    expect(sent()).toEqual(['{"name":"New"}', '{"name":"New"}']);
  });

  it('re-indexes once after a burst of edits', async () => {
    const user = await signUp('editor@example.org');
    // On a slow machine, the first job could otherwise start before the last edit.
    await admin.send('POST', '/orchd/queues/default/pause');
    for (const name of ['G', 'Gra', 'Grace']) await user.send('PUT', '/contacts/grace@example.org', { name });
    const states = async () => (await jobsOf('contacts.index', user)).map(({ state }) => state).sort();
    await eventually('the jobs to be merged', async () => (await states()).filter((state) => state === 'cancelled').length === 2);
    await admin.send('POST', '/orchd/queues/default/resume');
    await eventually('the index', async () => (await states()).join() === 'cancelled,cancelled,done');
    expect((await user.send('GET', '/contacts?q=grace')).body).toEqual([{ email: 'grace@example.org', name: 'Grace' }]);
  });

  it("keeps one schedule per user, in the user's time zone", async () => {
    const user = await signUp('reader@example.org');
    const path = `/orchd/schedules/digest:${user.id}`;
    expect((await user.send('PUT', '/digest', { timeZone: 'Mars/Olympus' })).status).toBe(400);
    for (const timeZone of ['Europe/Berlin', 'Asia/Tokyo']) await user.send('PUT', '/digest', { timeZone });
    expect((await admin.send('GET', path)).body).toMatchObject({ cron: '0 8 * * MON', time_zone: 'Asia/Tokyo' });
    await admin.send('POST', `${path}/run`);
    await eventually('the digest', () => mailsTo('reader@example.org').some(({ body }) => body === 'You have 0 contacts.'));
    for (let i = 0; i < 2; i++) expect((await user.send('DELETE', '/digest')).status).toBe(200);
    expect((await admin.send('GET', path)).status).toBe(404);
  });

  describeWith([CHROMIUM], 'in a browser', () => {
    it('moves the progress bar while the worker imports', async () => {
      const browser = await chromium.launch({ executablePath: BROWSER, chromiumSandbox: false });
      try {
        const page = await browser.newPage();
        page.setDefaultTimeout(150_000);
        await page.goto(`http://127.0.0.1:${port}/`);
        await page.getByLabel('Email').fill('browser@example.org');
        await page.getByRole('button', { name: 'Sign up' }).click();
        await page.getByText('Welcome!').waitFor();
        const [{ id }] = (await server.do(`SELECT id FROM users WHERE email = 'browser@example.org'`)) as [{ id: string }];
        const unblock = await block(id, 0);
        await page.getByLabel('CSV file').setInputFiles({ name: 'contacts.csv', mimeType: 'text/csv', buffer: Buffer.from(csvOf(4)) });
        await page.getByRole('button', { name: 'Import' }).click();
        await page.getByText('3 of 4 rows').waitFor();
        expect(await page.getByRole('progressbar').getAttribute('value')).toBe('0.75');
        await unblock();
        await page.getByText('4 imported, 0 rejected').waitFor();
      } finally {
        await browser.close();
      }
    });
  });

  it('shuts down while a stream is open', async () => {
    await admin.send('POST', '/orchd/queues/imports/pause');
    const stream = await follow(admin, await admin.upload(csvOf(1)));
    await eventually('the first event', () => stream.text.includes('progress'));
    const stopped = [processes.get('web')!, processes.get('worker')!].filter((child) => child.kill('SIGTERM'));
    await Promise.all([stream.closed, ...stopped.map((child) => once(child, 'close'))]);
    expect(stream.text).not.toContain('event: finished');
    expect(output.web + output.worker).not.toMatch(/ ERROR /);
  });
});
