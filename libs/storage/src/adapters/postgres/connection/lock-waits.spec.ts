import { setImmediate } from 'node:timers/promises';
import { OrchdError } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { BRIEF_WAIT, LockWaits } from './lock-waits.js';
import { LOCK_NOT_AVAILABLE } from './server-errors.js';

const cause = Object.assign(new Error('lock timeout'), { code: LOCK_NOT_AVAILABLE, severity: 'ERROR' });
const LOCKED = new OrchdError('storage_busy', 'lock timeout', { cause });

describe('LockWaits', () => {
  let clock: ManualClock;
  let locks: LockWaits;

  beforeEach(() => {
    clock = new ManualClock();
    locks = new LockWaits(clock);
  });

  it('does not count the wait for a connection', async () => {
    const attempt = async (lockTimeout: string): Promise<string> => {
      await setImmediate();
      if (lockTimeout !== BRIEF_WAIT) return lockTimeout;
      clock.advance(5000);
      throw LOCKED;
    };
    expect(await locks.run(attempt)).toBe('1000ms');
  });

  it('rejects no call because the calls ahead of it are slow', async () => {
    const attempt = async (lockTimeout: string): Promise<string> => {
      if (lockTimeout === BRIEF_WAIT) throw LOCKED;
      await setImmediate();
      clock.advance(400);
      return lockTimeout;
    };
    expect(await Promise.all(Array.from({ length: 10 }, () => locks.run(attempt)))).toEqual(Array(10).fill('1000ms'));
  });

  it('rejects all calls after one wait if the lock stays held', async () => {
    let longWaits = 0;
    const attempt = async (lockTimeout: string): Promise<never> => {
      if (lockTimeout === BRIEF_WAIT) throw LOCKED;
      const isFirst = ++longWaits === 1;
      await setImmediate();
      if (isFirst) clock.advance(1000);
      throw LOCKED;
    };
    const results = await Promise.allSettled(Array.from({ length: 10 }, () => locks.run(attempt)));
    expect(results).toEqual(Array(10).fill({ status: 'rejected', reason: LOCKED }));
    expect(longWaits).toBe(2);
  });
});
