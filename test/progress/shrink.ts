// Reduces a failing fleet to one in which every field and every list element is needed for the failure.
import type { Fleet, Violation } from './fleet.js';

const REQUIRED = ['limits', 'acts', 'kind', 'job', 'action'];

export interface Failure {
  readonly fleet: Fleet;
  readonly violation: Violation;
}

export async function shrink(failure: Failure, run: (fleet: Fleet) => Promise<Violation | undefined>): Promise<Failure> {
  let smallest = failure;
  // After a success, the search continues at the same position, because the earlier candidates have just passed.
  for (let position = 0; ;) {
    const [fleet] = smaller(smallest.fleet).drop(position) as Iterable<Fleet>;
    if (fleet === undefined) return smallest === failure ? smallest : shrink(smallest, run);
    const violation = await run(fleet);
    if (violation?.check === failure.violation.check) smallest = { fleet, violation };
    else position++;
  }
}

/** Yields copies of a value that each lack one element or field. */
function* smaller(value: unknown): Generator<unknown, undefined> {
  if (typeof value !== 'object' || value === null) return;
  const entries: [string, unknown][] = Object.entries(value);
  const rebuild = (changed: typeof entries): unknown =>
    Array.isArray(value) ? changed.map(([, part]) => part) : Object.fromEntries(changed);
  for (const [i, [key]] of entries.entries()) if (!REQUIRED.includes(key)) yield rebuild(entries.toSpliced(i, 1));
  for (const [i, [key, part]] of entries.entries()) {
    if (key !== 'limits') yield* smaller(part).map((less) => rebuild(entries.with(i, [key, less])));
  }
}
