import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';

const ORCHD = pathToFileURL(join(import.meta.dirname, '../../dist/queue/standalone/index.js')).href;
const IMPORT = `const { createQueue } = await import('${ORCHD}');`;
/** Like the classes of Bluebird and Zone.js, it does not inherit from the native one, which async functions still return. */
const REPLACE = `const Native = Promise;
  globalThis.Promise = class Library {
    static {
      for (const name of ['resolve', 'reject', 'all', 'allSettled', 'race']) this[name] = (value) => new this((resolve) => resolve(Native[name](value)));
    }
    #native;
    constructor(executor) { this.#native = new Native(executor); }
    then(...callbacks) { return Library.resolve(this.#native.then(...callbacks)); }
    catch(onRejected) { return this.then(undefined, onRejected); }
    finally(onSettled) { return Library.resolve(this.#native.finally(onSettled)); }
  };`;

describe.each([
  ['before', REPLACE + IMPORT],
  ['after', IMPORT + REPLACE],
])('an application that replaces the global Promise %s it imports orchd', (_, setUp) => {
  async function outputOf(program: string): Promise<string> {
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', setUp + program]);
    return stdout.trim();
  }

  it('runs steps and waits', async () => {
    const output = await outputOf(`
      const order = async (job, ctx) => [await ctx.step('a', () => 1), await ctx.sleep('b', 1).then(() => 2)];
      const queue = await createQueue({ storage: 'memory', handlers: { order } });
      console.log(JSON.stringify(await queue.enqueueAndWait({ type: 'order', maxAttempts: 1 })));
      await queue.close();`);
    expect(output).toBe('[1,2]');
  });

  it('calls a listener, which can close the queue', async () => {
    const output = await outputOf(`
      const queue = await createQueue({ storage: 'memory', handlers: { order: () => 1 } });
      queue.on('done', () => queue.close().then(() => console.log('closed')));
      await queue.enqueue({ type: 'order' });`);
    expect(output).toBe('closed');
  });

  it('applies the rules of a bulk action that have to read a parent', async () => {
    const output = await outputOf(`
      const queue = await createQueue({ storage: 'memory' });
      await queue.enqueue({ type: 'order', children: [{ type: 'mail' }] });
      const old = await queue.bulk('cancel', { type: 'mail', olderThanMs: 0 });
      const all = await queue.bulk('cancel', { type: 'mail' });
      console.log(JSON.stringify([old.skippedBy, all.count]));
      await queue.close();`);
    expect(output).toBe('[{"parent_remains":1},1]');
  });
});
