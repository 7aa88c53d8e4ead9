// The manual's loop that continues in a new job, when the handover to that job is interrupted.
import { describe, expect, it } from '@jest/globals';
import { transformSync } from '@swc/core';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import * as orchd from 'orchd';
import { createTestQueue } from 'orchd/testing';
import { Guide } from '../harness/guide.js';
import { ServiceFixture } from '../harness/index.js';

const section = new Guide('reference/steps.md').section('Continuing in a new job');
const ROUNDS = Number(section.quote(/round < (\d+)/));
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const services = new ServiceFixture();
const pagesUpTo = (last: number) => Array.from({ length: last }, (_, i) => i + 1);

describe('a loop that continues in a new job', () => {
  it.each(['before', 'after'])('syncs each page once if every handover first fails %s the successor is stored', async (moment) => {
    const lastPage = 2 * ROUNDS + 1;
    const pages: number[] = [];
    const syncPage = (page: number) => (pages.push(page) < lastPage ? page + 1 : null);
    const failed = new Set<string>();
    async function enqueue(request: orchd.JobRequest) {
      const key = JSON.stringify(request.payload);
      if (failed.has(key)) return queue.enqueue(request);
      failed.add(key);
      if (moment === 'after') await queue.enqueue(request);
      throw new Error('the connection was lost');
    }
    const { handler } = await section.block<{ handler: never }>(0, { orchd }, { syncPage, queue: { enqueue } });
    const queue = await createTestQueue({ handlers: [handler], log });
    try {
      await queue.enqueue({ type: 'catalog.sync', payload: { page: 1 } });
      expect(await queue.drain({ delayed: true })).toMatchObject({ done: 3, dead: 0 });
      expect([failed.size, pages]).toEqual([2, pagesUpTo(lastPage)]);
    } finally {
      await queue.close();
    }
  });

  it('syncs each page once if the process is killed after the successor is stored', () => {
    const dataDir = services.folder();
    const sample = section.source().replace('60_000', '1');
    const { code } = transformSync(sample, { swcrc: false, jsc: { parser: { syntax: 'typescript' }, target: 'es2022' } });
    function run(afterEnqueue: string) {
      const program = `${code}
        import { writeSync } from 'node:fs';
        import { createQueue } from 'orchd';
        function syncPage(page) {
          writeSync(1, 'page ' + page + '\\n');
          return page > ${ROUNDS} ? null : page + 1;
        }
        const queue = { enqueue: async (request) => (await opening).enqueue(request).finally(() => { ${afterEnqueue} }) };
        const opening = createQueue({ dataDir: ${JSON.stringify(dataDir)}, handlers: [handler], workers: 1 });
        const opened = await opening;
        await opened.enqueue({ type: 'catalog.sync', payload: { page: 1 }, dedupeKey: 'first' });
        await opened.untilEmpty();
        await opened.close();`;
      const cwd = join(import.meta.dirname, '../..');
      return spawnSync(process.execPath, ['--input-type=module'], { input: program, cwd, encoding: 'utf8', timeout: 50_000 });
    }
    const runs = [run(`process.kill(process.pid, 'SIGKILL');`), run('')];
    expect(runs).toMatchObject([{ signal: 'SIGKILL' }, { status: 0 }]);
    expect(runs.flatMap(({ stdout }) => stdout.match(/^page \d+$/gm) ?? [])).toEqual(pagesUpTo(ROUNDS + 1).map((page) => `page ${page}`));
  });
});
