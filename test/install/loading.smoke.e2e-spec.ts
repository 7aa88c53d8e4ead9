import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

async function resultOf(program: string): Promise<unknown> {
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', program], { cwd: join(import.meta.dirname, '../..') });
  return JSON.parse(stdout);
}

it('a script that enqueues a job loads few files of the package', async () => {
  const files = await resultOf(`require('orchd').createQueue({ storage: 'memory' }).then(async (queue) => {
    await queue.enqueue({ type: 'job' });
    await queue.close();
    console.log(Object.keys(require.cache).filter((file) => file.startsWith(require('node:path').resolve('dist'))).length);
  })`);
  expect(files).toBeGreaterThan(0);
  expect(files).toBeLessThan(60);
});

it('all entry points export the same class under one name, and keep that name', async () => {
  const problems = await resultOf(`
    const paths = Object.keys(require('orchd/package.json').exports).filter((path) => !path.endsWith('.json'));
    const classes = paths.flatMap((path) => Object.entries(require('orchd' + path.slice(1)))).filter(([, value]) => /^class /.test(String(value?.toString?.())));
    const first = new Map(classes.toReversed());
    console.log(JSON.stringify({ has: first.has('OrchdError'), others: classes.filter(([name, value]) => value !== first.get(name) || value.name !== name).map(([name]) => name) }));`);
  expect(problems).toEqual({ has: true, others: [] });
});

it('imports the module by which it leaves a context on Bun, because a required one keeps that context', async () => {
  const areImported = await resultOf(`
    process.versions.bun = '1.5.0';
    const areImported = [];
    const resolve = (specifier, context, next) => {
      if (specifier.startsWith('data:')) areImported.push(context.conditions.includes('import'));
      return next(specifier, context);
    };
    require('node:module').registerHooks({ resolve });
    require('orchd').createQueue({ storage: 'memory' }).then((queue) => queue.close()).then(() => console.log(JSON.stringify(areImported)));`);
  expect(areImported).toEqual([true]);
});
