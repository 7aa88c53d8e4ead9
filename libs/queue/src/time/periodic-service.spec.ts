import { ManualClock } from '@orchd/storage/testing';
import { turns } from '../worker-pool/pool.fixture.js';
import { PeriodicService } from './periodic-service.js';

class Probe extends PeriodicService {
  protected readonly name = 'probe';
  override ticksAtStart = false;
  override jitter = 0;
  everyMs = 100;
  readonly lateness: number[] = [];
  signal: AbortSignal | null = null;
  work: (() => void | Promise<void>) | null = null;

  protected intervalMs(): number {
    return this.everyMs;
  }

  protected tick(signal: AbortSignal, lateMs: number): void | Promise<void> {
    this.signal = signal;
    this.lateness.push(lateMs);
    return this.work?.();
  }

  get ticks(): number {
    return this.lateness.length;
  }
}

class SleepyClock extends ManualClock {
  slept = 0;
  override monoMs(): number {
    return super.monoMs() + this.slept;
  }
}

describe('PeriodicService', () => {
  let clock: SleepyClock;
  let logged: string[];
  let probe: Probe;

  beforeEach(() => {
    clock = new SleepyClock();
    logged = [];
    const log = {
      debug: () => undefined,
      warn: (line: string) => {
        logged.push(line);
      },
      error: () => undefined,
    };
    probe = new Probe({ clock, log, random: () => 0.5 });
  });

  it('settles tickNow with a tick that starts after the call, or when the service stops', async () => {
    const ticks: { resolve(): void; reject(error: Error): void }[] = [];
    probe.work = () => new Promise<void>((resolve, reject) => ticks.push({ resolve, reject }));
    await probe.tickNow();
    probe.start();
    const [first, second] = [probe.tickNow(), probe.tickNow()];
    ticks[0]!.resolve();
    await first;
    await turns();
    const [third, stopped] = [probe.tickNow(), probe.stop()];
    await third;
    ticks[1]!.reject(new Error('down'));
    await expect(second).rejects.toThrow('down');
    await stopped;
    expect(probe.ticks).toBe(2);
  });

  it('ticks after each interval, from start to stop', async () => {
    clock.advance(1000);
    expect(probe.ticks).toBe(0);
    probe.start();
    probe.start();
    clock.advance(1000);
    expect(probe.ticks).toBe(10);
    await probe.stop();
    clock.advance(1000);
    expect(probe.ticks).toBe(10);
    expect(clock.pendingTimers).toBe(0);
  });

  it('also ticks at the start if it is configured to', async () => {
    probe.ticksAtStart = true;
    probe.start();
    expect(probe.ticks).toBe(1);
    clock.advance(100);
    expect(probe.ticks).toBe(2);
    await probe.stop();
  });

  it('can be stopped before it starts, stopped twice, and restarted', async () => {
    await probe.stop();
    probe.start();
    await Promise.all([probe.stop(), probe.stop()]);
    probe.start();
    clock.advance(100);
    expect(probe.ticks).toBe(1);
    await probe.stop();
  });

  it('never runs two ticks at once, even after a restart', async () => {
    let finish!: () => void;
    probe.work = () => new Promise((resolve) => (finish = resolve));
    probe.start();
    clock.advance(1000);
    expect(probe.ticks).toBe(1);
    void probe.stop();
    probe.start();
    clock.advance(1000);
    expect(probe.ticks).toBe(1);
    finish();
    await turns();
    clock.advance(100);
    expect(probe.ticks).toBe(2);
    finish();
    await probe.stop();
  });

  it('aborts a running tick and waits for it when it is stopped', async () => {
    let finish!: () => void;
    probe.work = () => new Promise((resolve) => (finish = resolve));
    probe.start();
    clock.advance(100);
    let stopped = false;
    const stopping = probe.stop().then(() => (stopped = true));
    expect(probe.signal!.aborted).toBe(true);
    await turns();
    expect(stopped).toBe(false);
    finish();
    await stopping;
  });

  it.each([
    [
      'throws',
      () => {
        throw new Error('oops');
      },
    ],
    ['rejects', () => Promise.reject(new Error('oops'))],
  ])('logs a tick that %s and keeps ticking, and logs again only after a successful tick', async (_title, work) => {
    const tick = async (next: typeof probe.work): Promise<void> => {
      probe.work = next;
      clock.advance(100);
      await turns();
    };
    probe.start();
    for (let i = 0; i < 3; i++) await tick(work);
    expect(probe.ticks).toBe(3);
    expect(logged).toEqual(['probe: oops']);
    for (const good of [() => undefined, () => Promise.resolve()]) {
      await tick(good);
      await tick(work);
    }
    expect(logged).toEqual(['probe: oops', 'probe: oops', 'probe: oops']);
    await probe.stop();
  });

  it('reports how late a tick is', async () => {
    probe.start();
    clock.advance(100);
    clock.slept = 5000;
    clock.advance(100);
    expect(probe.lateness).toEqual([0, 5000]);
    await probe.stop();
  });

  it('replaces its timer when the interval becomes shorter, but never postpones a tick', async () => {
    probe.start();
    probe.everyMs = 10;
    probe.refreshInterval();
    clock.advance(9);
    probe.refreshInterval();
    clock.advance(1);
    expect([probe.lateness, clock.pendingTimers]).toEqual([[0], 1]);
    await probe.stop();
  });

  it('spreads its ticks by its jitter', async () => {
    probe.jitter = 0.5;
    probe.start();
    clock.advance(124);
    expect(probe.ticks).toBe(0);
    clock.advance(1);
    expect(probe.ticks).toBe(1);
    await probe.stop();
  });
});
