import { it, jest } from '@jest/globals';
import { commitSeed } from '../harness/seeded-random.js';
import { Audit, playRound } from './round.js';
import { startSimulatedFleet } from './simulated-fleet.js';

// A round takes several seconds of CPU time. Its own limits use the manual clock, so this timeout only catches a round that hangs.
jest.setTimeout(300_000);

const ROUNDS = Number(process.env.ORCHD_PROMISE_ROUNDS ?? 5);
const SEEDS = Array.from({ length: ROUNDS }, (_, round) => commitSeed() + round);

it.each(SEEDS)("keeps every promise with the commit's seed %i", async (seed) => {
  const audit = new Audit();
  audit.check(seed, await playRound(seed, startSimulatedFleet));
  audit.assertKept();
});
