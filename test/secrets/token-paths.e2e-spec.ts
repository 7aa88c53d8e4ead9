import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ServiceFixture } from '../harness/index.js';

const ROOT = join(import.meta.dirname, '../..');
const CLI = join(ROOT, 'dist/service/main.js');
/** Records the paths and host names that a tracer would see. */
const TRACER = `const fs = require('fs'), dns = require('dns');
  const { writeSync } = fs, trace = fs.openSync(__filename + '.log', 'a');
  for (const api of [fs, fs.promises, dns, dns.promises])
    for (const [name, value] of Object.entries(api))
      if (typeof value === 'function')
        api[name] = new Proxy(value, { apply(target, self, args) {
          if (typeof args[0] === 'string') writeSync(trace, args[0] + '\\n');
          return Reflect.apply(target, self, args);
        } });
  require('module').syncBuiltinESMExports();`;
const APPLICATION = `import { createQueue } from 'orchd';
  import { createHandler } from 'orchd/http';
  const { ORCHD_URL: remoteUrl, ORCHD_API_TOKEN: token } = process.env;
  const queue = await createQueue({ storage: 'remote', remoteUrl, remoteToken: token });
  await (await createHandler(queue, { token })).close();
  await queue.close();`;

const orchd = new ServiceFixture();
const node = (args: string[], env: NodeJS.ProcessEnv) => promisify(execFile)(process.execPath, args, { cwd: ROOT, env });

it('a token that is the path of a file works as a token, and is not printed', async () => {
  const token = join(orchd.folder(), 'private-name');
  writeFileSync(token, 'the-token-of-an-operator');
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: token } });
  const client = await node([CLI, 'queues'], { ORCHD_URL: service.url, ORCHD_API_TOKEN: token });
  await service.stop();
  expect(service.stdout + service.stderr + client.stderr).not.toContain('private-name');
});

it('no token or encryption key reaches the file system or a name lookup', async () => {
  const tracer = join(orchd.folder(), 'tracer.cjs');
  writeFileSync(tracer, TRACER);
  const key = Buffer.alloc(32, 'a private key').toString('base64');
  const env = { NODE_OPTIONS: `--require ${tracer}`, ORCHD_API_TOKEN: 'the-token-of-an-operator' };
  const dataDir = orchd.folder();
  const service = await orchd.start({ dataDir, env: { ...env, ORCHD_ENCRYPTION_KEYS: key } });
  await node([CLI, 'queues'], { ...env, ORCHD_URL: service.url });
  await node(['--input-type=module', '--eval', APPLICATION], { ...env, ORCHD_URL: service.url });

  const traced = readFileSync(`${tracer}.log`, 'utf8').split('\n');
  expect(traced).toEqual(expect.arrayContaining([dataDir, '127.0.0.1']));
  expect(traced.filter((line) => line.includes(env.ORCHD_API_TOKEN) || line.includes(key))).toEqual([]);
});
