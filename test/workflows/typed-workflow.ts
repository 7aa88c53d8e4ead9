// A handler that saves generated values, and reports what it gets back. The reports are strings, so that they do not depend on the feature.
import type { CancelContext, Job, WorkflowContext } from 'orchd';
import { describeValue } from '../../libs/queue/src/job/typed-values.fixture.js';
import { SeededRandom } from '../harness/seeded-random.js';
import { generateValue } from '../harness/typed-values.js';

const STEPS = 40;

export function valuesOf(seed: number): unknown[] {
  const random = new SeededRandom(seed);
  return Array.from({ length: STEPS }, () => generateValue(random));
}

/** The job's payload is the seed. The signal `replay` delivers the job again. */
export async function handle({ payload }: Job, ctx: WorkflowContext): Promise<unknown> {
  const values = valuesOf(payload as number);
  let calls = 0;
  const steps: string[] = [];
  for (const [i, value] of values.entries()) {
    const load = (): unknown => {
      calls++;
      return value;
    };
    steps.push(describeValue(await ctx.step(stepName(i), load)));
  }
  if ((await ctx.cursor()) === undefined) {
    calls++;
    await ctx.save(values);
  }
  const report = { steps, cursor: describeValue(await ctx.cursor()), calls };
  const first = await ctx.step('report', () => report);
  await ctx.waitForSignal('replay');
  return { first, replay: report };
}

export const options = {
  async onCancel(_: Job, ctx: CancelContext): Promise<void> {
    const steps = await Promise.all(Array.from({ length: STEPS }, (_, i) => ctx.stepValue(stepName(i))));
    await ctx.step('clean-up', () => steps.map(describeValue));
  },
};

/** A name that is not ASCII is stored in front of the value. */
function stepName(i: number): string {
  return `${i % 4 === 0 ? 'größe' : 'value'}-${i}`;
}
