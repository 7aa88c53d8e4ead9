import { ManualClock } from '@orchd/storage/testing';
import { DeliveryLease } from './delivery-lease.js';

const LEASE_MS = 1000;
let clock: ManualClock;
let lease: DeliveryLease;
let startMs: number;

beforeEach(() => {
  clock = new ManualClock();
  startMs = clock.monoMs();
  lease = new DeliveryLease(clock, LEASE_MS, { sentAtMs: startMs, claimedAtMs: startMs });
});

it('counts a renewal from when it was sent, and ignores an older one that is answered later', () => {
  clock.advance(500);
  lease.renewed(startMs + 300, LEASE_MS);
  lease.renewed(startMs + 100, LEASE_MS);
  expect(lease.untilMs).toBe(startMs + 1300);
});

it('stays in doubt until a renewal reaches into the future', () => {
  lease.doubt();
  clock.advance(LEASE_MS);
  lease.renewed(startMs, LEASE_MS);
  expect(lease.isInDoubt).toBe(true);
  lease.renewed(startMs + 1, LEASE_MS);
  expect(lease.isInDoubt).toBe(false);
});

it('blames a blocked process for an expired lease, until it is renewed', () => {
  expect(lease.detectBlock()).toBe(false);
  clock.advance(LEASE_MS + 1);
  expect([lease.detectBlock(), lease.wasBlocked]).toEqual([true, true]);
  lease.renewed(clock.monoMs(), LEASE_MS);
  expect(lease.wasBlocked).toBe(false);
});

it('does not blame the process for a lease that was in doubt', () => {
  lease.doubt();
  clock.advance(LEASE_MS + 1);
  expect([lease.detectBlock(), lease.wasBlocked]).toEqual([false, false]);
});

it('gives a step half a lease to start, even if the lease has run out', () => {
  clock.advance(LEASE_MS);
  lease.allowStep();
  clock.advance(LEASE_MS / 2 - 1);
  expect(lease.isStepOverdue).toBe(false);
  clock.advance(1);
  expect(lease.isStepOverdue).toBe(true);
});

it('allows no ordinary renewal while it is prolonged, and remembers each unanswered one', () => {
  expect([lease.startRenewal(), lease.startRenewal()]).toEqual([true, true]);
  lease.setProlonged(true);
  expect(lease.startRenewal()).toBe(false);
  lease.finishRenewal();
  expect(lease.isRenewing).toBe(true);
  lease.finishRenewal();
  expect(lease.isRenewing).toBe(false);
});
