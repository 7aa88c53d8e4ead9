import { jest } from '@jest/globals';
import { MAX_TIMER_MS } from '../contract/index.js';
import { ManualClock } from './manual-clock.js';

describe('ManualClock', () => {
  it('does not move until it is advanced, and advances wall time and monotonic time together', () => {
    const clock = new ManualClock(1000);
    expect([clock.wallMs(), clock.monoMs()]).toEqual([1000, 0]);
    clock.advance(50);
    expect([clock.wallMs(), clock.monoMs()]).toEqual([1050, 50]);
  });

  it('jumps in wall time only, and fires no timer', () => {
    const clock = new ManualClock(1000);
    const fired = jest.fn();
    clock.setTimer(1, fired);
    clock.jumpWall(86_400_000);
    clock.jumpWall(-1);
    expect([clock.wallMs(), clock.monoMs()]).toEqual([86_400_999, 0]);
    expect(fired).not.toHaveBeenCalled();
  });

  it('fires due timers in order, each at its own time, and ties in the order in which they were set', () => {
    const clock = new ManualClock();
    const fired: [string, number][] = [];
    for (const [name, ms] of [['c', 30] as const, ['a', 10] as const, ['b1', 20] as const, ['b2', 20] as const, ['late', 41] as const]) {
      clock.setTimer(ms, () => fired.push([name, clock.monoMs()]));
    }
    clock.advance(40);
    expect(fired).toEqual([
      ['a', 10],
      ['b1', 20],
      ['b2', 20],
      ['c', 30],
    ]);
    expect([clock.monoMs(), clock.pendingTimers]).toEqual([40, 1]);
  });

  it('fires timers that callbacks set while it advances, but not timers that they cancel', () => {
    const clock = new ManualClock();
    const fired: number[] = [];
    const again = (): void => {
      fired.push(clock.monoMs());
      clock.setTimer(10, again);
    };
    clock.setTimer(10, again);
    const cancelled = jest.fn();
    const cancel = clock.setTimer(15, cancelled);
    clock.setTimer(12, cancel);
    clock.advance(35);
    expect(fired).toEqual([10, 20, 30]);
    expect(cancelled).not.toHaveBeenCalled();
  });

  it('rounds a fractional delay up to a whole millisecond, as the system clock does', () => {
    const clock = new ManualClock();
    const fired = jest.fn();
    clock.advance(1000); // Adding the delay to this time would not change it.
    clock.setTimer(1e-14, fired);
    clock.advance(0);
    expect(fired).not.toHaveBeenCalled();
    clock.advance(1);
    expect(fired).toHaveBeenCalledTimes(1);
  });

  it('caps a delay at the maximum that Node supports, as the system clock does', () => {
    const clock = new ManualClock();
    const fired = jest.fn();
    clock.setTimer(1e12, fired);
    clock.advance(MAX_TIMER_MS - 1);
    expect(fired).not.toHaveBeenCalled();
    clock.advance(1);
    expect(fired).toHaveBeenCalledTimes(1);
  });

  it('cannot move backwards or by a fraction', () => {
    const clock = new ManualClock();
    for (const ms of [-1, 0.5, NaN, Infinity]) expect(() => clock.advance(ms)).toThrow(RangeError);
    for (const ms of [0.5, NaN]) expect(() => clock.jumpWall(ms)).toThrow(RangeError);
  });
});
