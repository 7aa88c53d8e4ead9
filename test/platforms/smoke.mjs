// Tests the parts of the package that depend on the operating system. Copy this file to an empty project that has orchd installed, and run
// it there.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { pathToFileURL } from 'node:url';
import { createQueue } from 'orchd';
import { backup } from 'orchd/storage/wal-tools';

const HANDLER = `
import { isMainThread } from 'node:worker_threads';
export const handle = () => ({ pid: process.pid, isMainThread });
`;

const node = (...args) => execFileSync(process.execPath, args, { encoding: 'utf8' });

function runReadmeExample() {
  const [, example] = /```js\n(.*?)```/s.exec(readFileSync('node_modules/orchd/README.md', 'utf8'));
  writeFileSync('hello.mjs', example);
  assert.match(node('hello.mjs'), /Hello, Ada/);
  assert.match(node('hello.mjs'), /Hello, Ada/, 'A second run reopens the directory.');
}

function runCommand() {
  const { bin, version } = JSON.parse(readFileSync('node_modules/orchd/package.json', 'utf8'));
  assert.ok(node(`node_modules/orchd/${bin.orchd}`, '--version').includes(version));
}

async function runSandboxes() {
  writeFileSync('handler.mjs', HANDLER);
  const module = pathToFileURL('handler.mjs');
  const queue = await createQueue({ dataDir: 'sandboxes', handlers: { thread: { module, runIn: 'thread' }, process: { module } } });
  assert.deepEqual(await queue.enqueueAndWait({ type: 'thread' }), { pid: process.pid, isMainThread: false });
  const { pid } = await queue.enqueueAndWait({ type: 'process' });
  await queue.close();
  assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' }, 'The process of the handler exits when the queue closes.');
}

async function restoreBackups() {
  const queue = await createQueue({ dataDir: 'original' });
  await queue.enqueue({ id: 'kept', type: 'mail', payload: 'Ada' });
  await backup('original', 'while-open');
  await queue.close();
  await backup('original', 'after-close');
  for (const dataDir of ['while-open', 'after-close']) {
    const restored = await createQueue({ dataDir });
    assert.equal((await restored.get('kept')).payload, 'Ada');
    await restored.close();
  }
}

console.log(`Testing the package with Node ${process.version} on ${process.platform}, as ${userInfo().username}.`);
for (const test of [runReadmeExample, runCommand, runSandboxes, restoreBackups]) {
  await test();
  console.log(`ok     ${test.name}`);
}
