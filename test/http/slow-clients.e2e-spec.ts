import { describe, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { eventually, JobClient, Ledger, LedgerClient, listAll, RawSocket, SeenJobs, ServiceFixture, statsOf } from '../harness/index.js';
import { Probe } from '../harness/probe.js';

const MIB = 1024 * 1024;
const UPLOAD_MIB = 100;
const orchd = new ServiceFixture();

/** Sends a chunked body without a declared length, until the server responds or has read all of it. */
async function upload(port: number, path: string): Promise<{ received: string; sentMib: number }> {
  const socket = connect(port, '127.0.0.1').setEncoding('latin1');
  const closed = once(socket, 'close');
  let received = '';
  socket.on('data', (text: string) => (received += text)).on('error', () => undefined);
  await once(socket, 'connect');
  socket.write(`POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n`);
  const chunk = Buffer.from(`${(MIB / 4).toString(16)}\r\n${'x'.repeat(MIB / 4)}\r\n`);
  let sentMib = 0;
  for (; sentMib < UPLOAD_MIB && received === '' && !socket.destroyed; sentMib += 1 / 4) {
    if (!socket.write(chunk)) await Promise.race([once(socket, 'drain'), closed]);
    // While writes complete at once, the socket would otherwise never read the response.
    await setImmediate();
  }
  if (received === '') await Promise.race([once(socket, 'data'), closed]);
  socket.destroy();
  await closed;
  return { received, sentMib };
}

describe('an upload of 100 MiB without a declared length', () => {
  it.each([
    ['/jobs', 1],
    ['/jobs/batch', 16],
  ])('to %s gets 413 early, and is not buffered', async (path, limitMib) => {
    const service = await orchd.start({ storage: 'memory' });
    // V8 lets about 64 MiB of unused buffers accumulate, so the peak levels off only after several uploads.
    for (let n = 0; n < 5; n++) await upload(service.port, path);
    const before = service.peakMib;
    for (let n = 0; n < 5; n++) {
      const { received, sentMib } = await upload(service.port, path);
      expect(received).toMatch(/^HTTP\/1\.1 413 /);
      // The bytes in the buffers of the two sockets have been sent but not read.
      expect(sentMib).toBeLessThan(limitMib + UPLOAD_MIB / 4);
    }
    expect(service.peakMib - before).toBeLessThan(UPLOAD_MIB / 2);
  });
});

describe('an upload that is still in progress when shutdown starts', () => {
  it('is accepted, and its job is kept for the next process', async () => {
    const dataDir = orchd.folder();
    const service = await orchd.start({ dataDir, flags: ['--shutdown-grace-ms', '60000'] });
    const jobs = new JobClient(service);
    const running = await jobs.accepted({ work_ms: 600_000 });
    await jobs.reached(running, 'active');
    const body = '{"id":"late","work_ms":1}';
    const socket = await RawSocket.open(service.port);
    socket.send(
      `POST /jobs HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body.slice(0, 9)}`,
    );
    await service.call('GET', '/healthz');

    service.signal('SIGTERM');
    await service.logged(({ msg }) => msg.includes('shutting down'));
    socket.send(body.slice(9));
    expect(await socket.responses(1)).toMatch(/^HTTP\/1\.1 201 /);
    socket.destroy();
    expect((await service.post(`/jobs/${running}/cancel`)).status).toBe(202);
    expect(await service.exited).toEqual({ code: 0, signal: null });
    expect((await listAll(await orchd.start({ dataDir, flags: ['--role', 'api'] }))).map(({ id }) => id)).toEqual([running, 'late']);
  });
});

describe('a thousand clients that reconnect at once after a crash', () => {
  it('are all served, while probes respond and no worker is considered hung', async () => {
    const dataDir = orchd.folder();
    const clients = 1000;
    const first = await orchd.start({ dataDir });
    const { port } = first;
    const jobs = new JobClient(first);
    const running = await Promise.all(Array.from({ length: 8 }, () => jobs.accepted({ work_ms: 5000, max_requeues: 1 })));
    for (const id of running) await jobs.reached(id, 'active');
    await first.kill();

    const [ledger, seen] = [new Ledger('herd'), new SeenJobs()];
    const service = await orchd.launch({ dataDir, port }).listening();
    const liveness = new Probe(port, '/healthz');
    const client = new LedgerClient(port, ledger, seen);
    const ready = service.ready();
    await Promise.all(
      Array.from({ length: clients }, async () => {
        const [submission] = (await client.submit({ work_ms: 1 })).submissions;
        // The clients wait before they try again, as Retry-After asks them to.
        while (submission!.standing !== 'acked') {
          await ready;
          await client.repeat(submission!);
        }
      }),
    );
    for (const id of running) expect(await new JobClient(service).reached(id, 'done')).toMatchObject({ requeues: 1 });
    await liveness.stop();
    expect(client.surprises).toEqual([]);
    expect(new Set(liveness.statuses)).toEqual(new Set([200]));
    await eventually('the end of all jobs', async () => (await statsOf(service)).done === clients + running.length);
    expect(await statsOf(service)).toMatchObject({ requeued: 0, workers: { replaced: 0 } });
  });
});
