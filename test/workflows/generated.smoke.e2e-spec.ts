import { expect, it } from '@jest/globals';
import { explore } from './explore.js';

it('keeps the rules of workflows for generated programs', async () => {
  expect(await explore({ programs: 10, runs: 4, disturbances: 1 })).toEqual([]);
}, 300_000);
