import { expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { call } from '../harness/http-call.js';
import { eventually, freePort, ServiceFixture } from '../harness/index.js';

const orchd = new ServiceFixture();
const PRINTED = 100_000;

/** Handlers that print more than a pipe can hold: one in a process that exits after each job, and one in a thread. */
function writeHandlers(folder: string): void {
  const handle = `export function handle() { for (let n = 0; n < ${PRINTED / 100}; n++) console.log('x'.repeat(99)); return 'printed'; }`;
  writeFileSync(
    join(folder, 'process.mjs'),
    `export const type = 'process'; export const options = { runIn: 'process', recycleAfter: 1 }; ${handle}`,
  );
  writeFileSync(join(folder, 'thread.mjs'), `export const type = 'thread'; export const options = { runIn: 'thread' }; ${handle}`);
}

it.each(['stopped', 'gone'])(
  'jobs that print complete, and the service can exit, when the reader of its log output has %s',
  async (reader) => {
    const [pipe, handlers, port] = [join(orchd.folder(), 'pipe'), orchd.folder(), await freePort()];
    execFileSync('mkfifo', [pipe]);
    writeHandlers(handlers);
    const descriptor = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    const service = orchd.launch({
      storage: 'memory',
      port,
      flags: ['--handlers', handlers, '--workers', '2'],
      wrapper: ['sh', '-c', `exec "$@" 1>'${pipe}'`, 'sh'],
    });
    await eventually('the service is ready', async () => (await call(port, 'GET', '/readyz').catch(() => null))?.status === 200);
    if (reader === 'gone') closeSync(descriptor);
    // Later jobs write to the pipe in whatever state the exit of the first process left it.
    for (const type of ['process', 'thread', 'thread', 'thread']) {
      const { body } = await call<{ id: string }>(port, 'POST', '/jobs', { json: { type, max_attempts: 1 } });
      await eventually(`the ${type} is done`, async () => {
        const job = await call<{ state: string; error: unknown }>(port, 'GET', `/jobs/${body.id}`);
        expect(job.body.error).toBeNull();
        return job.body.state === 'done';
      });
    }
    expect(await service.stop()).toEqual({ code: 0, signal: null });
    if (reader === 'stopped') closeSync(descriptor);
  },
);
