// npm run demo starts orchd with WAL storage, sends it 2,000 simulated jobs over HTTP, and stops it. With --stay, it runs a shop instead.
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { ensure } from './ensure.mjs';
import { root } from './run.mjs';

const LOAD = ['--jobs', '2000', '--work-ms', '20', '--fail-prob', '0.2', '--hang-prob', '0.01', '--label', 'demo'];
const READY_WITHIN_MS = 120_000;
const READY_POLL_MS = 50;

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  server.close();
  await once(server, 'close');
  return port;
}

async function untilReady(url, exited) {
  const deadline = performance.now() + READY_WITHIN_MS;
  while (performance.now() < deadline) {
    const ready = await fetch(`${url}/readyz`).then(
      (response) => response.ok,
      () => false,
    );
    if (ready) return;
    const pause = new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
    if ((await Promise.race([exited, pause])) !== undefined) throw new Error('orchd exited before it was ready');
  }
  throw new Error(`orchd was not ready within ${READY_WITHIN_MS} ms`);
}

function summary({ jobs, done, dead, retried, requeued, total_s: seconds }) {
  const count = (number) => number.toLocaleString('en-US');
  return `
${count(done)} of ${count(jobs)} jobs were done in ${seconds.toFixed(1)} seconds, and ${count(dead)} ran out of attempts.
${count(retried)} failed attempts were retried, and ${count(requeued)} hung attempts were requeued.
Every job was read back by its id. None was lost.`;
}

async function runLoad() {
  const dataDir = mkdtempSync(join(tmpdir(), 'orchd-demo-'));
  const url = `http://127.0.0.1:${await freePort()}`;
  const orchdArgs = ['--port', new URL(url).port, '--storage', 'wal', '--data-dir', dataDir];
  const orchd = fork(join(root, 'scripts/demo/service.cjs'), orchdArgs, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const exited = once(orchd, 'exit').then(([code, signal]) => code ?? signal);
  const stop = () => {
    if (orchd.connected) orchd.disconnect();
  };
  process.on('SIGINT', stop).on('SIGTERM', stop);

  try {
    await untilReady(url, exited);
    console.log(`orchd is ready. Its write-ahead log is in ${dataDir}, and its dashboard is at ${url}/dashboard`);
    console.log('Running 2,000 jobs of 20 ms each. 20% of the attempts fail and are retried, and 1% hang and are requeued.');
    const loadgen = spawn(process.execPath, [join(root, 'apps/loadgen/dist/main.js'), '--url', url, ...LOAD], {
      stdio: ['inherit', 'pipe', 'inherit'],
    });
    const [result, [code]] = await Promise.all([text(loadgen.stdout), once(loadgen, 'exit')]);
    process.stdout.write(result);
    if (code !== 0) throw new Error(`The load generator failed with exit code ${code}.`);
    console.log(summary(JSON.parse(result)));
  } catch (error) {
    console.error(error.message);
    process.exitCode = 1;
  } finally {
    stop();
    const code = await exited;
    console.log(code === 0 ? 'orchd stopped cleanly.' : `orchd exited with ${code}.`);
    if (code !== 0) process.exitCode = 1;
    rmSync(dataDir, { recursive: true, force: true });
  }
  console.log('\nTo repair an incident in the dashboard yourself, run: npm run demo -- --stay');
}

const args = process.argv.slice(2);
const unknown = args.find((arg) => arg !== '--stay');
if (unknown !== undefined) {
  console.error(`Unknown argument '${unknown}'. Usage: npm run demo [-- --stay]`);
  process.exit(2);
}
await ensure({ buildOnly: true });
// The shop imports orchd, which exists only after the build.
if (args.includes('--stay')) await import('./demo/stay.mjs');
else await runLoad();
