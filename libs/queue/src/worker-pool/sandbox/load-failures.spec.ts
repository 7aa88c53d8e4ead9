import { ManualClock } from '@orchd/storage/testing';
import { LoadFailures } from './load-failures.js';

describe('Failures to load a module', () => {
  it('double the wait if they are consecutive, but not if they are simultaneous', () => {
    const clock = new ManualClock();
    let changes = 0;
    const failures = new LoadFailures(clock, () => {
      changes++;
    });
    for (const retryInMs of [250, 500, 1000]) {
      for (const why of ['first', 'second', 'third']) {
        expect(failures.add('job', why)).toMatchObject({ retryInMs, message: expect.stringContaining(why) });
      }
      clock.advance(retryInMs - 1);
      expect(failures.current('job')).toMatchObject({ retryInMs: 1 });
      clock.advance(1);
      expect(failures.current('job')).toBeNull();
    }
    expect(changes).toBe(6);
  });
});
