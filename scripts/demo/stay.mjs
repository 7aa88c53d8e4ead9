// npm run demo -- --stay runs the shop and serves its dashboard until Ctrl+C.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createQueue } from 'orchd';
import { createHandler } from 'orchd/http';
import { openShop } from './shop.mjs';

const CTRL_C = '\x03';
const { stdin } = process;

const stopped = new Promise((resolve) => {
  process.on('SIGINT', resolve).on('SIGTERM', resolve);
  // Raw mode delivers keys without Enter, and Ctrl+C as a key. Node restores the terminal when it exits.
  // Reading starts now, so that a key that was pressed during the build is discarded and does not repair the carrier.
  if (stdin.isTTY) stdin.setRawMode(true).on('data', (keys) => keys.includes(CTRL_C) && resolve());
});

const dataDir = mkdtempSync(join(tmpdir(), 'orchd-demo-'));
const deleteData = () => rmSync(dataDir, { recursive: true, force: true });
process.on('exit', deleteData).once('SIGHUP', () => {
  deleteData();
  // A normal exit would crash, because Node cannot restore a terminal that was closed.
  process.kill(process.pid, 'SIGHUP');
});

const { queue, largeOrderId, repairCarrier } = await openShop((options) => createQueue({ ...options, storage: 'wal', dataDir }));
const visitor = { name: 'demo', scopes: ['read', 'enqueue', 'operate'] };
// There is no login, so a website that has pointed its own name at this machine must be rejected.
const api = await createHandler(queue, {
  identify: ({ headers }) => (/^(127\.0\.0\.1|localhost)(:|$)/.test(headers.host) ? visitor : null),
});
const server = createServer(api.node).listen(0, '127.0.0.1');
await once(server, 'listening');
const dashboard = `http://127.0.0.1:${server.address().port}/dashboard`;

console.log(`
A small shop is taking orders, but its carrier is down. Open the dashboard:

    ${dashboard}

1. Find the cause. Click "Show jobs" and open an order. Its timeline shows
   that the customer was charged, and why the step ship is failing.

2. Press ${stdin.isTTY ? 'any key' : 'Enter'} here to repair the carrier. Then click "Run now…" on the
   overview and confirm. The orders ship, and nobody is charged again.
   If you have paused the queue, resume it too.

3. Approve a large order. Open it, click "Send signal…" and confirm:
   ${dashboard}#/jobs?job=${largeOrderId}

The shop's code is in scripts/demo/shop.mjs. Ctrl+C stops it and deletes its data.
`);

stdin.once('data', (keys) => {
  if (keys.includes(CTRL_C)) return;
  repairCarrier();
  console.log('The carrier is back. Click "Run now…", or the orders wait minutes for their retry.');
});

await stopped;
await api.close();
server.close();
await queue.close();
console.log('The shop has stopped.');
process.exit();
