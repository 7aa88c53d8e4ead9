import { expect, it, jest } from '@jest/globals';
import { byTier } from '../../libs/storage/src/testing/tier.fixture.js';

// The ids of children are sorted by a hash of their parent's id, so a round repeats only if generated ids do.
let ids = 0;
jest.unstable_mockModule('../../libs/storage/src/runtime/job-id.js', () => ({
  newJobId: () => `01a00000-0000-7000-8000-${String(++ids).padStart(12, '0')}`,
}));
const { Audit, playRound } = await import('./round.js');
const { startSimulatedFleet } = await import('./simulated-fleet.js');

const ROUNDS = 30;

// The short tier plays the rounds of manual-clock.smoke.e2e-spec.ts instead.
if (byTier({ short: false, full: true }))
  it(
    'keeps every promise with the fixed seeds, which put each promise to the test',
    async () => {
      const audit = new Audit();
      for (let seed = 1; seed <= ROUNDS; seed++) audit.check(seed, await playRound(seed, startSimulatedFleet));
      audit.assertKept();
      expect(audit.rarerThan(5)).toEqual([expect.stringMatching(/^untilEmpty/)]); // Only real processes call it.
    },
    ROUNDS * 60_000,
  );

it('repeats a round exactly, if orchd generates the same ids', async () => {
  const history = async () => {
    ids = 0;
    return JSON.stringify(await playRound(1, startSimulatedFleet));
  };
  expect((await history()).split('},{')).toEqual((await history()).split('},{'));
});
