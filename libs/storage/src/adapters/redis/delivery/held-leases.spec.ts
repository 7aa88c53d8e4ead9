import { ManualClock } from '../../../testing/index.js';
import { HeldLeases } from './held-leases.js';

const LEASE = { id: 'job', epoch: 7, startedAt: 100 };

function held(): { clock: ManualClock; leases: HeldLeases } {
  const clock = new ManualClock();
  const leases = new HeldLeases(clock);
  leases.add(LEASE, 1000, clock.monoMs());
  return { clock, leases };
}

describe('HeldLeases', () => {
  it('identifies a lease by its epoch until it is settled', () => {
    const { leases } = held();
    expect([leases.has(LEASE), leases.has({ id: 'job', epoch: 6 }), leases.has({ id: 'other', epoch: 7 })]).toEqual([true, false, false]);
    leases.ended({ id: 'job', epoch: 6 });
    expect(leases.has(LEASE)).toBe(true);
    leases.ended(LEASE);
    expect(leases.has(LEASE)).toBe(false);
  });

  it('drops a lease that was neither settled nor extended long after it expired', () => {
    const { clock, leases } = held();
    clock.advance(1999);
    leases.sweep();
    expect(leases.has(LEASE)).toBe(true);
    leases.extended(LEASE, 1000, clock.monoMs());
    clock.advance(1999);
    leases.sweep();
    expect(leases.has(LEASE)).toBe(true);
    clock.advance(2);
    leases.sweep();
    expect(leases.has(LEASE)).toBe(false);
  });

  it('knows that a job was never received only from its start time, even after the Redis clock has moved back', () => {
    const { clock, leases } = held();
    const earlier = { id: 'earlier', epoch: 1, startedAt: 50 };
    leases.add(earlier, 1000, clock.monoMs());
    leases.ended(LEASE);
    clock.advance(10_000);
    leases.sweep();
    const lost = [100, 101].map((startedAt) => ({ id: 'lost', epoch: 1, startedAt }));
    expect([LEASE, earlier, ...lost].filter((job) => leases.wasNeverReceived(job))).toEqual(lost);
  });

  it('reports the longest requested lease duration', () => {
    const { clock, leases } = held();
    expect(leases.leaseMs).toBe(1000);
    leases.add({ id: 'long', epoch: 1, startedAt: 100 }, 5000, clock.monoMs());
    leases.add({ id: 'short', epoch: 1, startedAt: 100 }, 10, clock.monoMs());
    expect(leases.leaseMs).toBe(5000);
  });
});
