import { it } from '@jest/globals';
import { commitSeed } from '../harness/seeded-random.js';
import { Audit, playRound } from './round.js';
import { startSimulatedFleet } from './simulated-fleet.js';

const ROUNDS = Number(process.env.ORCHD_PROMISE_ROUNDS ?? 5);
const SEEDS = Array.from({ length: ROUNDS }, (_, round) => commitSeed() + round);

it.each(SEEDS)("keeps every promise with the commit's seed %i", async (seed) => {
  const audit = new Audit();
  audit.check(seed, await playRound(seed, startSimulatedFleet));
  audit.assertKept();
});
