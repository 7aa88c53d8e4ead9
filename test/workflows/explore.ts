// Generates programs, disturbs them, and shrinks each kind of failure to a short program.
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { generate, print, smaller, type Program } from './program.js';
import { violations } from './rules.js';
import { DISTURBANCES, Run, type Plan, type Site } from './run.js';

export interface Exploration extends Site, Pick<Program, 'undo'> {
  readonly programs: number;
  /** How many disturbed runs each program gets, and how many disturbances each of them has. */
  readonly runs: number;
  readonly disturbances: number;
}

/** Resolves with a report for each rule that was broken. The n-th program has the seed of the test run plus n. */
export async function explore({ programs, runs, disturbances, undo, ...site }: Exploration): Promise<string[]> {
  const reports = new Map<string, string>();
  const count = Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? programs);
  for (let seed = commitSeed(); seed < commitSeed() + count; seed++) {
    const random = new SeededRandom(seed);
    const program = generate(random, undo);
    const undisturbed = await new Run(program, [], site).play();
    const disturbance = (): Plan[number] => ({ kind: random.pick(DISTURBANCES), point: random.between(1, undisturbed.points) });
    for (let i = 0; i <= runs; i++) {
      const run = i === 0 ? undisturbed : await new Run(program, Array.from({ length: disturbances }, disturbance), site).play();
      for (const [rule, problem] of violations(run, undisturbed)) {
        if (!reports.has(rule)) reports.set(rule, `${rule} (ORCHD_TEST_SEED=${seed})\n${describe(await shrink(rule, { run, problem }))}`);
      }
      // In real time, each job that is stuck takes over a minute, so the test would time out without a report.
      if (run.job.finishedAt === null && (site.storage ?? site.inThread)) return [...reports.values()];
    }
  }
  return [...reports.values()];
}

interface Failure {
  readonly run: Run;
  readonly problem: string;
}

/** Shrinks in memory. A failure that needs a real storage or a thread is therefore reported as it is. */
async function shrink(rule: string, failure: Failure): Promise<Failure> {
  const { program, plan } = failure.run;
  for (const body of smaller(program.body)) {
    const found = await reproduce(rule, { ...program, body }, plan);
    if (found) return shrink(rule, found);
  }
  return failure;
}

/** A smaller program has other points, so this moves the disturbances over all of them. */
async function reproduce(rule: string, program: Program, plan: Plan): Promise<Failure | undefined> {
  const undisturbed = await new Run(program, [], {}).play();
  const first = Math.min(...plan.map(({ point }) => point));
  for (let start = 0; start <= (plan.length > 0 ? undisturbed.points : 0); start++) {
    const moved = plan.map(({ kind, point }) => ({ kind, point: start + point - first }));
    const run = start === 0 ? undisturbed : await new Run(program, moved, {}).play();
    const problem = violations(run, undisturbed).get(rule);
    if (problem) return { run, problem };
  }
  return undefined;
}

function describe({ run: { program, plan, events }, problem }: Failure): string {
  const history = events
    .filter(({ kind }) => kind !== 'called' && kind !== 'succeeded')
    .map(({ epoch, kind, id = '' }) =>
      epoch === 0 ? `[${kind}]` : ['entered', 'cleaning'].includes(kind) ? `\n  ${epoch}:` : `${kind} ${id},`,
    );
  const disturbances = plan.map(({ kind, point }) => `${kind} at point ${point}`).join(', ') || 'undisturbed';
  return `${problem}\n${print(program.body)}\n${program.hasAttempts ? 'with' : 'without'} attempts, ${disturbances} ${history.join(' ')}`;
}
