// Follows every listed repair of generated dead jobs. What has finished and what is repeated comes from the handlers' own reports.
import { expect, it, jest } from '@jest/globals';
import type { Repair } from 'orchd';
import { byTier } from '../harness/index.js';
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { generateScenario, printScenario, type Scenario } from '../released/scenario.js';
import { Stage } from '../released/stage.js';
import { CURRENT } from '../released/version.js';
import type { RunEvent } from './run.js';

jest.setTimeout(900_000);

const DEAD_JOBS = Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? byTier({ short: 40, full: 400 }));

/** Keeps the actions during the outage, except for those that repeat steps themselves. */
function generateOutage(seed: number): Scenario {
  const scenario = generateScenario(new SeededRandom(seed));
  const end = scenario.actions.findIndex(({ kind }) => kind === 'endOutage');
  const actions = scenario.actions.slice(0, Math.max(end, 1)).filter(({ kind }) => kind !== 'retryFrom' && kind !== 'startOver');
  return { ...scenario, actions: [...actions, { kind: 'endOutage' }], hasAttempts: true, hasHealthyJobs: false, isScraped: false };
}

function afterOutage<T>(scenario: Scenario, use: (stage: Stage) => Promise<T>): Promise<T> {
  return Stage.with(CURRENT, scenario, async (stage) => {
    for (const action of scenario.actions) await stage.act(action);
    return use(stage);
  });
}

const idsOf = (events: readonly RunEvent[], wanted: string): string[] => events.filter(({ kind }) => kind === wanted).map(({ id }) => id!);

/** Resolves with the code of the rejection, if any, and the finished steps and children that ran again. */
async function follow(stage: Stage, { action, from }: Repair): Promise<{ rejection: string | null; repeated: string[] }> {
  const before = stage.ledger.splice(0);
  // The loser of a race may succeed without being saved. Children and the interpreter's auxiliary steps never race.
  const received = idsOf(before, 'received');
  const finished = new Set(idsOf(before, 'succeeded').filter((id) => received.includes(id) || /[-/]/.test(id)));
  const { rejection } = await stage.act({ kind: action === 'start_over' ? 'startOver' : from === undefined ? 'retry' : 'retryFrom', from });
  await stage.act({ kind: 'signal' });
  const repeated = idsOf(stage.ledger, 'succeeded').filter((id) => finished.has(id));
  return { rejection, repeated: [...new Set(repeated)] };
}

it('accepts each listed repair, and repeats only the finished steps that it lists', async () => {
  const problems: string[] = [];
  let [deadJobs, repeats] = [0, 0];
  for (let seed = commitSeed(); deadJobs < DEAD_JOBS && seed < commitSeed() + 20 * DEAD_JOBS; seed++) {
    const scenario = generateOutage(seed);
    const repairs = await afterOutage(scenario, (stage) => stage.repairs());
    if (repairs.length > 0) deadJobs++;
    for (const repair of repairs) {
      const { rejection, repeated } = await afterOutage(scenario, (stage) => follow(stage, repair));
      repeats += repeated.length;
      const children = repeated.filter((id) => id.includes('/'));
      const listed = new Set([...repair.repeats, ...children.slice(0, repair.children ?? 0)]);
      const problem = rejection ?? repeated.find((id) => !listed.has(id));
      if (problem) problems.push(`${problem} (ORCHD_TEST_SEED=${seed}) despite: ${repair.message}\n${printScenario(scenario)}`);
    }
  }
  expect(problems).toEqual([]);
  expect(deadJobs).toBe(DEAD_JOBS);
  expect(repeats).toBeGreaterThan(0);
});
