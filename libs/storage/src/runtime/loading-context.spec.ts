import { AsyncLocalStorage } from 'node:async_hooks';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { transformSync } from '@swc/core';
import { inCleanContext, leaveLoadingContext } from './clean-context.js';

describe('leaveLoadingContext', () => {
  it("never adopts a resource that has the caller's stores", async () => {
    const tenant = new AsyncLocalStorage<string>();
    await tenant.run('first', leaveLoadingContext);
    expect(tenant.run('second', () => inCleanContext(() => tenant.getStore()))).toBeUndefined();
  });
});

describe("a request's async context", () => {
  it.each([[[]], [['--no-async-context-frame']]])('is left even if orchd was first loaded during that request, with flags %j', (flags) => {
    const source = readFileSync(new URL('./clean-context.ts', import.meta.url), 'utf8');
    const { code } = transformSync(source, { swcrc: false, jsc: { target: 'es2022', parser: { syntax: 'typescript' } } });
    const program = `const tenant = new (require('node:async_hooks').AsyncLocalStorage)();
      tenant.run('north', async () => {
        const { inCleanContext } = await import(process.argv[1]);
        console.log(tenant.getStore(), await inCleanContext(() => new Promise((resolve) => setTimeout(() => resolve(tenant.getStore())))));
      });`;
    const output = execFileSync(process.execPath, [...flags, '-e', program, `data:text/javascript,${encodeURIComponent(code)}`], {
      env: {},
    });
    expect(String(output)).toBe('north undefined\n');
  });
});
