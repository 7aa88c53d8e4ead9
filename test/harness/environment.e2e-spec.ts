import { expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { setTimeout } from 'node:timers/promises';

it.concurrent('lets a test finish while a concurrent test is running', () => Promise.resolve());

it.concurrent('lets a test import a module after a concurrent test has finished', async () => {
  await setTimeout(200);
  expect(await import('./eventually.js')).toHaveProperty('eventually');
});

it("removes the shell's settings of orchd, and keeps the variables of the tests", () => {
  const kept = { ORCHD_TEST_STORAGE: 'redis', ORCHD_KILL9_ROUNDS: '3' };
  const env = { ...kept, ORCHD_STORAGE: 'redis', ORCHD_ENCRYPTION_KEYS_FILE: 'jobs.key' };
  const script = `import('${new URL('../../jest.config.mjs', import.meta.url).href}').then(() => console.log(JSON.stringify(process.env)))`;
  const seen = JSON.parse(execFileSync(process.execPath, ['-e', script], { env, encoding: 'utf8' })) as object;
  expect(Object.keys(env).filter((name) => name in seen)).toEqual(Object.keys(kept));
});
