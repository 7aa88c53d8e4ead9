// If a host has several addresses, Node reports a failed connection as an AggregateError without a message.
import { expect, it } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { eventually, freePort } from '../harness/index.js';

const MAIN = join(import.meta.dirname, '../../dist/service/main.js');
const TWO_ADDRESSES = `data:text/javascript,import dns from 'node:dns';
  const { lookup } = dns, both = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }));
  dns.lookup = (host, ...rest) => { if (host === 'localhost') setImmediate(rest.at(-1), null, both); else lookup(host, ...rest); };`;

it.each([
  '--port 0 --storage redis --redis-url redis',
  '--port 0 --storage postgres --postgres-url postgres',
  '--port 0 --storage remote --remote-url http',
  'queues --url http',
])('orchd %s://localhost reports why it cannot connect', async (line) => {
  const child = spawn(process.execPath, ['--import', TWO_ADDRESSES, MAIN, ...`${line}://localhost:${await freePort()}`.split(' ')], {
    env: {},
  });
  const closed = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += String(text)));
  const reason = await eventually('a reason', () => /ECONNREFUSED|AggregateError/.exec(output)?.[0]).finally(() => child.kill('SIGKILL'));
  await closed;
  expect(reason).toBe('ECONNREFUSED');
});
