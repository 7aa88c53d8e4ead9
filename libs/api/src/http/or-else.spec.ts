import { setImmediate } from 'node:timers/promises';
import { orElse } from './or-else.js';

it('does not count a blocked event loop against a lookup', async () => {
  const answer = orElse(
    setImmediate().then(() => setImmediate('found')),
    'fallback',
    20,
  );
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 40);
  expect(await answer).toBe('found');
});
