import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { typeErrors } from '../harness/type-check.js';

/** The test queue has a handler that never returns, so only its own `close`, which starts the clock, can finish. */
const PROGRAM = `
  import { createQueue } from 'orchd';
  import { createHandler } from 'orchd/http';
  import { createTestQueue } from 'orchd/testing';

  const log = { debug() {}, warn() {}, error() {} };
  const queue = await createQueue({ storage: 'memory', handlers: {} });
  const handler = await createHandler(queue, { token: 'sixteen-characters' });
  const test = await createTestQueue({ log, handlers: { hang: () => new Promise(() => {}) } });
  const { id } = await test.enqueue({ type: 'hang' });
  while ((await test.get(id))?.state !== 'active') await new Promise(setImmediate);
  {
    await using _queue = queue, _handler = handler, _test = test;
  }
  const { status } = await handler.fetch(new Request('http://localhost/stats'));
  console.log(JSON.stringify([await queue.isReady(), status, await test.isReady()]));`;

it('closes a queue, an HTTP handler and a test queue at the end of an await using block', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', PROGRAM], { cwd: import.meta.dirname });
  expect(JSON.parse(stdout)).toEqual([false, 503, false]);
});

it('compiles in an application whose target is ES2022', () => {
  expect(typeErrors(PROGRAM)).toEqual([]);
});
