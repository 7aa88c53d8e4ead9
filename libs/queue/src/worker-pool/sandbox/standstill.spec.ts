import { jest } from '@jest/globals';
import { LIMITS } from '@orchd/storage';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { PoolFixture, until } from '../pool.fixture.js';
import { Child } from './child.js';
import type { SandboxListener } from './sandbox.js';
import { Thread } from './thread.js';

const MINUTE_MS = 60_000;

describe('Without a heartbeat timeout', () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'orchd-standstill-'));
  });
  afterEach(() => {
    jest.restoreAllMocks();
    rmSync(folder, { recursive: true });
  });

  function module(source: string): URL {
    writeFileSync(join(folder, 'handler.mjs'), source);
    return pathToFileURL(join(folder, 'handler.mjs'));
  }

  it.each([
    ['thread', Thread],
    ['process', Child],
  ] as const)('the event loop of a %s sends heartbeats automatically', async (runIn, Place) => {
    const target = module(`export const handle = () => 1`);
    const heard: string[] = [];
    const listener: SandboxListener = {
      loaded: () => heard.push('loaded'),
      broken: () => heard.push('broken'),
      gone: () => heard.push('gone'),
    };
    const settings = { module: target.href, limits: LIMITS, loopBeatMs: 1 };
    const place = new Place({ type: 'job', target, runIn, options: {} }, settings, listener);
    await until(() => heard.includes('loaded') && place.beats > 5, 'some beats');
    place.kill();
    await until(() => heard.includes('gone'), 'its end');
  });

  it('a thread whose event loop is blocked is terminated after half an hour, and not before', async () => {
    const fixture = await PoolFixture.create();
    const begun = join(folder, 'begun');
    const source = `import { writeFileSync } from 'node:fs'; export const handle = () => { writeFileSync(${JSON.stringify(begun)}, ''); for (;;); }`;
    fixture.registry.register('job', module(source));
    fixture.pool.start();
    const id = await fixture.enqueue('job', { maxRequeues: 0 });
    const realNow = performance.now.bind(performance);
    jest.spyOn(performance, 'now').mockImplementation(() => realNow() + fixture.clock.monoMs());
    await until(() => existsSync(begun), 'the handler to run');
    for (let minutes = 0; minutes < 29; minutes++) fixture.clock.advance(MINUTE_MS);
    expect(await fixture.record(id)).toMatchObject({ state: 'active' });
    for (let minutes = 0; minutes < 3; minutes++) fixture.clock.advance(MINUTE_MS);
    const { error } = await fixture.inState(id, 'dead');
    expect(error).toMatchObject({ code: 'hung', message: 'the event loop of its thread was blocked for 30 minutes' });
    fixture.clock.advance(100);
    await until(() => fixture.pool.snapshot().workers.zombies === 0, 'its end');
    await fixture.close();
  });
});
