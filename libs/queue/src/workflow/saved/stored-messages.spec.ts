// Released versions have stored these strings, so never change them to make a test pass.
import { describe, expect, it } from '@jest/globals';
import {
  abortedMessage,
  expiredMessage,
  failedStepIn,
  failedStepMessage,
  isExpiredMessage,
  mentionsCancellation,
} from './stored-messages.js';

describe('a stored message', () => {
  it('identifies an expiry only as a whole', () => {
    const stored = 'expired: it had not started 1500 ms after it was due (expireAfterMs)';
    expect(expiredMessage(1500)).toBe(stored);
    expect([stored, `child ${stored}`, `${stored}.`].map(isExpiredMessage)).toEqual([true, false, false]);
  });

  it.each([
    ['charge', 1, "step 'charge' failed after 1 attempt"],
    ["Ada's card", 3, "step 'Ada's card' failed after 3 attempts"],
  ])('identifies the failed step %s at its start', (step, attempts, stored) => {
    expect(failedStepMessage(step, attempts)).toBe(stored);
    expect(failedStepIn(`${stored}: step 'inner' failed after 2 attempts`)).toBe(step);
    expect(failedStepIn(`a child's ${stored}`)).toBeUndefined();
  });

  it('identifies a cancellation, even inside another error', () => {
    expect(abortedMessage('cancelled')).toBe('the delivery was aborted: cancelled');
    expect(mentionsCancellation('upload failed (the delivery was aborted: cancelled)')).toBe(true);
    expect(mentionsCancellation('the delivery was aborted: timeout')).toBe(false);
  });
});
