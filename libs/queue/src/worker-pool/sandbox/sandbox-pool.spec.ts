import { ManualClock } from '@orchd/storage/testing';
import type { RegisteredHandler } from '../../handler/handler.registry.js';
import { silentLog } from '../../logging/log.js';
import { POLICY } from '../policy.js';
import type { ToSandbox } from './child-side/protocol.js';
import { LoadFailures } from './load-failures.js';
import { SandboxPool } from './sandbox-pool.js';
import { Sandbox } from './sandbox.js';

const { closeGraceMs, keepIdleMs } = POLICY.sandbox;
const OUTPUT_GRACE_MS = 5 * closeGraceMs;
const handler = (type: string): RegisteredHandler => ({ type, target: new URL('file:///job.mjs'), runIn: 'process', options: {} });
const [mail, photo] = [handler('mail'), handler('photo')];

/** A sandbox that exits only when it is killed. */
class Puppet extends Sandbox {
  beats = 0;
  state: 'open' | 'closing' | 'gone' = 'open';
  kill(): void {
    this.state = 'gone';
    this.ended('killed');
  }
  protected post({ kind }: ToSandbox): void {
    if (kind === 'close') this.state = 'closing';
  }
}

describe('A pool of two sandboxes', () => {
  let clock: ManualClock;
  let pool: SandboxPool;
  let puppets: Puppet[];
  let changes: number;
  beforeEach(() => {
    clock = new ManualClock();
    puppets = [];
    changes = 0;
    pool = new SandboxPool({
      limit: () => 2,
      outputGraceMs: OUTPUT_GRACE_MS,
      cores: { free: 2 },
      clock,
      log: silentLog,
      failures: new LoadFailures(clock, () => undefined),
      create: (of, _settings, listener) => puppets[puppets.push(new Puppet(of, listener)) - 1]!,
      changed: () => changes++,
    });
  });

  const states = (): string[] => puppets.map((puppet) => `${puppet.handler.type} ${puppet.state}`);

  function startIdle(of: RegisteredHandler): Puppet {
    pool.load(of, 0, clock.monoMs());
    pool.loaded(puppets.at(-1)!);
    return puppets.at(-1)!;
  }

  /** Returns how long the sandbox survives if it keeps sending heartbeats. */
  function writeUntilKilled(puppet: Puppet): number {
    const startMs = clock.monoMs();
    while (puppet.state !== 'gone') {
      puppet.beats++;
      clock.advance(closeGraceMs);
    }
    return clock.monoMs() - startMs;
  }

  it('starts a sandbox for another handler only after one idle sandbox has exited', () => {
    const first = startIdle(mail);
    startIdle(mail);
    pool.load(photo, 0, clock.monoMs());
    pool.load(photo, 0, clock.monoMs());
    expect(states()).toEqual(['mail closing', 'mail open']);
    first.kill();
    pool.load(photo, 0, clock.monoMs());
    expect(states()).toEqual(['mail gone', 'mail open', 'photo open']);
  });

  it('keeps a sandbox that was just used if the other handler already has one', () => {
    startIdle(mail);
    startIdle(photo);
    pool.take(photo);
    pool.load(photo, 0, clock.monoMs());
    expect(states()).toEqual(['mail open', 'photo open']);
    changes = 0;
    clock.advance(keepIdleMs);
    expect(changes).toBe(1);
    pool.load(photo, 0, clock.monoMs());
    expect(states()).toEqual(['mail closing', 'photo open']);
  });

  it('replaces a sandbox that is used again and again once a job has waited for a second', () => {
    const used = startIdle(mail);
    startIdle(photo);
    pool.take(photo);
    const sinceMs = clock.monoMs();
    for (const expected of ['open', 'closing']) {
      clock.advance(keepIdleMs / 2);
      pool.rest(pool.take(mail)!);
      pool.load(photo, 0, sinceMs);
      expect(used.state).toBe(expected);
    }
  });

  it('lets a replaced sandbox write its output for the grace period', () => {
    const puppet = startIdle({ ...mail, options: { recycleAfter: 1 } });
    puppet.jobs++;
    pool.rest(pool.take(puppet.handler)!);
    expect(writeUntilKilled(puppet)).toBe(OUTPUT_GRACE_MS);
  });

  it('waits at a shutdown only for a sandbox that is writing, and only for the rest of the grace period', async () => {
    const [silent, writing] = [startIdle(mail), startIdle(photo)];
    const endsAtMs = clock.monoMs() + 3 * closeGraceMs;
    const closed = pool.close(() => clock.monoMs() >= endsAtMs);
    writing.beats++;
    clock.advance(closeGraceMs);
    expect([silent.state, writing.state]).toEqual(['gone', 'closing']);
    expect(writeUntilKilled(writing)).toBe(2 * closeGraceMs);
    await closed;
  });
});
