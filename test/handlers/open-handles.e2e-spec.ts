import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { jest } from '@jest/globals';

jest.setTimeout(300_000);

const FILES = {
  'package.json': JSON.stringify({ type: 'module', jest: { transform: {}, testTimeout: 120_000 } }),
  'double.js': 'export default (job) => 2 * job.payload;',
  'queue.test.js': `
    import { AsyncResource } from 'node:async_hooks';
    import { createQueue } from 'orchd';
    import double from './double.js';

    // Jest does not report what has been garbage collected, and a built-in class outlives the test file.
    const kept = (AsyncResource.kept = []);
    const module = new URL('double.js', import.meta.url);

    test.each([{ storage: 'memory' }, { storage: 'wal' }, { storage: 'wal', shareDataDir: true }])('%j', async (options) => {
      const handlers = { inline: double, thread: { module, runIn: 'thread' }, process: { module, runIn: 'process' } };
      const queue = await createQueue({ ...options, handlers });
      kept.push(queue);
      const results = Promise.all(Object.keys(handlers).map((type) => queue.enqueueAndWait({ type, payload: 2 })));
      expect(await results.finally(() => queue.close())).toEqual([4, 4, 4]);
    });

    test('leaks', () => void kept.push(new AsyncResource('application')));`,
};

it("jest --detectOpenHandles reports the application's handles, but none of a closed queue", async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'orchd-open-handles-'));
  try {
    symlinkSync(join(import.meta.dirname, '../../node_modules'), join(cwd, 'node_modules'));
    for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text);
    const args = ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--detectOpenHandles', '--no-watchman', '--no-color'];
    const { stderr } = await promisify(execFile)(process.execPath, args, { cwd });
    expect(stderr.match(/(?<=● {2})\S+/g)).toEqual(['application']);
  } finally {
    rmSync(cwd, { recursive: true });
  }
});
