import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const orchd = new ServiceFixture();

/** It runs in a child process, and keeps sending until the test creates the file in its payload. */
const HANDLER = `
import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
export const type = 'chatty';
export async function handle({ payload: { file, size = 0 } }, ctx) {
  for (let i = 0; !existsSync(file); i++) {
    ctx.progress(i % 100, 'working');
    for (let n = 0; n <= size / 100; n++) ctx.send({ text: 'line\\n'.padEnd(size, 'x') });
    await setTimeout(10);
  }
  return { rows: 3 };
}`;

function handlers(): string {
  const folder = orchd.folder();
  writeFileSync(join(folder, 'chatty.mjs'), HANDLER);
  return folder;
}

async function follow(service: ServiceProcess, id: string): Promise<{ text: () => string; closed: Promise<void> }> {
  const response = await fetch(`${service.url}/jobs/${id}/events`);
  expect(response.headers.get('content-type')).toMatch(/^text\/event-stream/);
  let text = '';
  const read = async (): Promise<void> => {
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) text += chunk;
  };
  return { text: () => text, closed: read() };
}

function itStreamsEventsOfAnotherProcess(storage: string, flagsFor: (dataDir: string) => string[]): void {
  it('streams the state, progress and messages of a job in another process, and closes with its result', async () => {
    const dataDir = orchd.folder();
    const flags = [...flagsFor(dataDir), '--handlers', handlers()];
    const api = await orchd.start({ storage, dataDir, flags: [...flags, '--role', 'api'] });
    const file = join(dataDir, 'finish');
    const id = await new JobClient(api).accepted({ type: 'chatty', payload: { file, secret: 'hunter2' } });
    const stream = await follow(api, id);
    await orchd.start({ storage, dataDir, flags });
    await eventually('a message', () => stream.text().includes('event: message\ndata: {"text":"line\\n"}\n\n'));
    await eventually('progress', () => /event: progress\ndata: {"percent":\d+,"note":"working"}/.test(stream.text()));
    writeFileSync(file, '');
    await stream.closed;
    const states = [...stream.text().matchAll(/event: state\ndata: (.*)/g)].map(([, data]) => JSON.parse(data!) as object);
    expect(states).toMatchObject([{ id, state: 'ready' }, { state: 'active' }, { state: 'done', result: { rows: 3 } }]);
    expect(stream.text()).not.toContain('hunter2');
  });
}

describeWith([REDIS], 'live events on Redis', () => {
  const redis = new RedisFixture();
  itStreamsEventsOfAnotherProcess('redis', (dataDir) => redis.flagsFor(dataDir));
});

describePostgres('live events on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  itStreamsEventsOfAnotherProcess('postgres', () => ['--postgres-url', server.url()]);
});

describe('an event stream', () => {
  it('responds with 404 for an unknown job, closes at once for a finished one, and closes in a shutdown', async () => {
    const service = await orchd.start();
    const jobs = new JobClient(service);
    expect((await service.call('GET', '/jobs/missing/events')).body).toMatchObject({ code: 'not_found' });
    const done = await jobs.accepted({ work_ms: 1 });
    await jobs.reached(done, 'done');
    const [finished, waiting] = [
      await follow(service, done),
      await follow(service, await jobs.accepted({ work_ms: 1, delay_ms: 3_600_000 })),
    ];
    await finished.closed;
    expect(finished.text()).toMatch(/^event: state\ndata: {"id":"[^"]+","state":"done",.*}\n\n$/);
    expect(await service.stop()).toMatchObject({ code: 0 });
    await waiting.closed;
  });

  it('responds to HEAD without waiting for the job', async () => {
    const service = await orchd.start();
    const id = await new JobClient(service).accepted({ work_ms: 1, delay_ms: 3_600_000 });
    const head = (job: string) => fetch(`${service.url}/jobs/${job}/events`, { method: 'HEAD' });
    expect((await head(id)).headers.get('content-type')).toMatch(/^text\/event-stream/);
    expect((await head('missing')).status).toBe(404);
  });

  it('is closed if its client stops reading', async () => {
    const service = await orchd.start({ flags: ['--handlers', handlers()] });
    const id = await new JobClient(service).accepted({ type: 'chatty', payload: { file: join(orchd.folder(), 'never'), size: 4000 } });
    const socket = connect(service.port, '127.0.0.1').pause();
    socket.write(`GET /jobs/${id}/events HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    // A paused socket notices the reset only when it writes.
    const probe = setInterval(() => socket.write('\r\n'), 100);
    await once(socket, 'close')
      .catch(() => undefined)
      .finally(() => clearInterval(probe));
    expect((await new JobClient(service).get(id)).state).toBe('active');
  });
});
