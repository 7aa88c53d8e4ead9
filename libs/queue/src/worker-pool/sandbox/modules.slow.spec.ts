import { existsSync, statSync } from 'node:fs';
import { SandboxFixture } from './sandbox.fixture.js';

describe.each(['thread', 'process'] as const)('A handler in a %s', (runIn) => {
  let fixture: SandboxFixture;
  beforeEach(async () => {
    fixture = await SandboxFixture.create({}, runIn);
  });
  afterEach(() => fixture.close());

  describe('whose module', () => {
    it.each([
      ['throws', `throw new Error('no such database')`, 'no such database'],
      ['does not parse', `this is no JavaScript`, 'SyntaxError: '],
      ['exports no handler', `export const handler = 1`, `the module does not export a 'handle' function`],
      ['exports a class', `export default class { handle() {} }`, `the module does not export a 'handle' function`],
      ['exits', `process.exit(3)`, 'exit code 3'],
    ])('%s is reported with that reason, and its jobs wait', async (_title, source, reason) => {
      fixture.handler('broken', source);
      const id = await fixture.enqueue('broken', { maxAttempts: 1 });
      await fixture.until(
        () => fixture.logged.some((line) => line.includes(`'broken' could not be started`) && line.includes(reason)),
        () => `the reason in ${fixture.logged.join()}`,
      );
      expect(await fixture.inState(id, 'ready')).toMatchObject({ attempts: 0, error: null });
    });

    it('is broken is not reloaded for each of its 500 jobs, and runs all of them once it is fixed', async () => {
      const loads = fixture.file('loads');
      const count = `import { appendFileSync, existsSync } from 'node:fs'; appendFileSync(${JSON.stringify(loads)}, 'x');`;
      fixture.handler(
        'broken',
        `${count} if (!existsSync(${JSON.stringify(fixture.file('mended'))})) throw new Error('broken'); export const handle = () => 1`,
      );
      const ids = await Promise.all(Array.from({ length: 500 }, () => fixture.enqueue('broken', { maxAttempts: 1 })));
      const loaded = (): number => (existsSync(loads) ? statSync(loads).size : 0);
      await fixture.until(
        () => loaded() >= 2,
        () => 'a second try',
      );
      expect(await fixture.storage.counts()).toMatchObject({ done: 0, dead: 0 });
      expect(loaded()).toBeLessThan(10);
      fixture.touch('mended');
      for (const id of ids) expect(await fixture.done(id)).toMatchObject({ attempts: 0 });
    });
  });

  it('whose module loads slowly blocks only one worker', async () => {
    const file = fixture.file('loaded');
    const wait = `while (!existsSync(${JSON.stringify(file)})) await new Promise((resolve) => setTimeout(resolve, 5));`;
    fixture.handler('slow', `import { existsSync } from 'node:fs'; ${wait} export const handle = () => 1`);
    fixture.registry.register('inline', () => 'fine');
    const slow = await Promise.all(Array.from({ length: 20 }, () => fixture.enqueue('slow', { maxAttempts: 1 })));
    await fixture.done(await fixture.enqueue('inline'));
    fixture.touch('loaded');
    for (const id of slow) expect(await fixture.done(id)).toMatchObject({ attempts: 0 });
  });
});
