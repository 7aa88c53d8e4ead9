import { jest } from '@jest/globals';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { RunIn } from '../../handler/handler.js';
import { PoolFixture, until } from '../pool.fixture.js';

const MINUTE_MS = 60_000;

describe('Without a time limit', () => {
  let folder: string;
  let fixture: PoolFixture;
  beforeEach(async () => {
    fixture = await PoolFixture.create();
    folder = mkdtempSync(join(tmpdir(), 'orchd-standstill-'));
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    await fixture.close();
    rmSync(folder, { recursive: true });
  });

  function module(source: string): URL {
    writeFileSync(join(folder, 'handler.mjs'), source);
    return pathToFileURL(join(folder, 'handler.mjs'));
  }

  /** Runs a job until its handler has started. Sandboxes are measured in real time, so that follows the manual clock. */
  async function start(runIn: RunIn, body: string): Promise<string> {
    const started = join(folder, 'started');
    const source = `import { writeFileSync } from 'node:fs'; export function handle(job, ctx) { writeFileSync(job.payload, ''); ${body} }`;
    fixture.registry.register('job', module(source), { runIn });
    fixture.pool.start();
    const id = await fixture.enqueue('job', { payload: started });
    const realNow = performance.now.bind(performance);
    await until(() => existsSync(started), 'the handler to run');
    jest.spyOn(performance, 'now').mockImplementation(() => realNow() + fixture.clock.monoMs());
    return id;
  }

  it.each([
    ['thread', 'blocks', 'for (;;);'],
    ['process', 'awaits', 'return new Promise(() => {});'],
  ] as const)('a %s that %s for ever is terminated after six hours, and not before', async (runIn, _, body) => {
    const id = await start(runIn, body);
    fixture.clock.advance(350 * MINUTE_MS);
    expect(await fixture.record(id)).toMatchObject({ state: 'active', starts: 1 });
    fixture.clock.advance(20 * MINUTE_MS);
    expect(await fixture.inState(id, 'dead')).toMatchObject({ starts: 1, error: { code: 'hung' } });
    await until(() => fixture.pool.snapshot().workers.zombies === 0, 'its termination');
  });
});
