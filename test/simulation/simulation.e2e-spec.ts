import { byTier, commitSeed } from '../harness/index.js';
import { SimulatedRound } from './simulated-round.js';

const FIRST_SEED = Number(process.env.ORCHD_SIM_SEED ?? 1);
/** `npm run simulate` runs 2,000 rounds. */
const ROUNDS = Number(process.env.ORCHD_SIM_ROUNDS ?? byTier({ short: 100, full: 500 }));
/** Only the last events of a long round are useful for debugging. */
const TRACE_LINES = 80;

async function simulate(seed: number): Promise<void> {
  const round = new SimulatedRound(seed);
  await round.run().catch((cause: unknown) => {
    const story = round.trace.slice(-TRACE_LINES).join('\n  ');
    throw new Error(`seed ${seed} breaks it: ${String(cause)}\n  ${story}\nnpm run simulate -- --seed ${seed} --rounds 1`, { cause });
  });
}

describe('a simulated queue on a simulated disk', () => {
  it(`upholds every invariant in ${ROUNDS} rounds, starting from seed ${FIRST_SEED}`, async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS; seed++) await simulate(seed);
  }, 3_000_000);

  it('upholds every invariant with the seed of this commit', () => simulate(commitSeed()));
});
