import { expect, it } from '@jest/globals';
import { Audit, playRound } from './round.js';
import { startSimulatedFleet } from './simulated-fleet.js';

const ROUNDS = 30;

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

it('repeats a round exactly, apart from the ids that orchd generates', async () => {
  const history = async () => JSON.stringify(await playRound(1, startSimulatedFleet)).replaceAll(/[\da-f]{8}-[\da-f-]+/g, 'ID');
  expect((await history()).split('},{')).toEqual((await history()).split('},{'));
});
