import { ManualClock } from '../testing/manual-clock.js';
import { LeaseGrace } from './lease-grace.js';

let clock: ManualClock;
let grace: LeaseGrace;
/** When each lease expires, on the server's clock. */
let leases: Map<string, number>;
let calls: number;

beforeEach(() => {
  [clock, leases, calls] = [new ManualClock(), new Map(), 0];
  grace = new LeaseGrace(clock);
  grace.open();
});

const lease = (id: string, inMs: number) => leases.set(id, clock.wallMs() + inMs);

/** The server runs each call `delayMs` after it was sent. */
function reap({ afterOpenMs = 0, delayMs = 0, isPlain = false } = {}): Promise<number> {
  return grace.reap(100, isPlain ? undefined : { afterOpenMs }, async (_, expiredBefore) => {
    calls++;
    clock.advance(delayMs);
    const expired = [...leases].filter(([, at]) => at < Math.min(expiredBefore, clock.wallMs()));
    for (const [id] of expired) leases.delete(id);
    return { jobs: expired.length, at: clock.wallMs(), nextExpiryAt: Math.min(...leases.values()) };
  });
}

/** Reaps twice a second, and resolves with the time until the lease is gone. */
async function msUntilReaped(id: string, options?: Parameters<typeof reap>[0], beforeReap?: () => void): Promise<number> {
  const fromMs = clock.monoMs();
  for (; clock.monoMs() < fromMs + 600_000; clock.advance(500)) {
    beforeReap?.();
    await reap(options);
    if (!leases.has(id)) break;
  }
  return clock.monoMs() - fromMs;
}

it('takes a lease as soon as it has expired, and makes a second call only then', async () => {
  lease('dead', 2900);
  expect(await msUntilReaped('dead')).toBe(3000);
  expect(calls).toBe(7 + 1);
});

it.each<[string, () => unknown]>([
  ['a sign of an outage', () => [grace.interrupted(), clock.advance(60_000)]],
  ['a failed reap', () => grace.reap(1, { afterOpenMs: 0 }, () => Promise.reject(new Error('down'))).catch(() => clock.advance(60_000))],
  ["a correction of the server's clock", () => clock.jumpWall(45_000)],
  ['a reap that a frozen server runs late', () => reap({ delayMs: 60_000 })],
])('spares the leases that expired after %s, until the server has answered for 15 seconds', async (_, outage) => {
  lease('running', 3000);
  await reap();
  await outage();
  expect(await msUntilReaped('running')).toBe(15_000);
  expect(grace.isSparing).toBe(false);
});

it("does not take a reply that was read late for a correction of the server's clock", async () => {
  await grace.reap(100, { afterOpenMs: 0 }, () => {
    const at = clock.wallMs();
    clock.advance(1000);
    return Promise.resolve({ jobs: 0, at, nextExpiryAt: Infinity });
  });
  await reap({ delayMs: 1000 });
  expect(grace.isSparing).toBe(false);
});

it('does not spare a lease that had expired before the outage, nor any lease in a plain reap', async () => {
  await reap();
  lease('earlier', -1);
  lease('running', 3000);
  grace.interrupted();
  clock.advance(60_000);
  expect([await reap(), [...leases.keys()]]).toEqual([1, ['running']]);
  expect(await reap({ isPlain: true })).toBe(1);
});

it('lets a further outage use five of the 15 seconds, and gives its own leases 15', async () => {
  lease('first', 3000);
  await reap();
  for (const id of ['unused', 'second']) {
    lease(id, 4000);
    grace.interrupted();
    clock.advance(60_000);
    await reap();
  }
  expect(await msUntilReaped('first')).toBe(10_000);
  expect(await msUntilReaped('second')).toBe(5000);
});

it('recovers a job although every reap looks like an outage', async () => {
  await reap();
  lease('dead', 100);
  expect(await msUntilReaped('dead', {}, () => grace.interrupted())).toBeLessThanOrEqual(16_000);
  lease('later', 100);
  expect(await msUntilReaped('later', { delayMs: 2000 })).toBeLessThanOrEqual(22_000);
});

it.each([
  ['briefly', false, 3000],
  ['for 15 seconds if it had to wait for its server', true, 15_000],
])('in a new process, spares the leases of the last five minutes %s', async (_, hasWaited, expectedMs) => {
  if (hasWaited) grace.interrupted();
  grace.open();
  lease('old', -301_000);
  lease('recent', -299_000);
  expect(await reap({ afterOpenMs: 3000 })).toBe(1);
  expect(await msUntilReaped('recent', { afterOpenMs: 3000 })).toBe(expectedMs);
});

it("spares a lease after a failover that has set the server's clock back", async () => {
  await reap();
  grace.interrupted();
  clock.jumpWall(-3_600_000);
  lease('shifted', 3000);
  expect(await msUntilReaped('shifted')).toBe(15_000);
});
