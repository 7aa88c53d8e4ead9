const FINISHED: readonly string[] = ['done', 'dead', 'cancelled'];

/** Each key is a field of `BulkStepDto` that the operator must see before confirming the action. */
const WARNINGS = {
  parent_moved_on: (jobs: string) =>
    `This includes ${jobs} whose parent has moved on. The parent may already have handled the failure, for example with a refund.`,
};
const WARNING_FIELDS = Object.keys(WARNINGS) as (keyof BulkWarnings)[];

/** How many jobs each warning applies to. */
export type BulkWarnings = Partial<Record<keyof typeof WARNINGS, number>>;

/** Adds the warnings of one step of a dry run to `total`. */
export function addWarnings(total: BulkWarnings, step: BulkWarnings): void {
  for (const field of WARNING_FIELDS) if (step[field]) total[field] = (total[field] ?? 0) + step[field];
}

/** @param jobs formats a number of jobs, such as "20 jobs" */
export function warningTexts(total: BulkWarnings, jobs: (count: number) => string): string[] {
  return WARNING_FIELDS.flatMap((field) => (total[field] ? [WARNINGS[field](jobs(total[field]))] : []));
}

/**
 * Returns the parameters that limit a bulk action to the jobs of its dry run. With `as_of` alone, deleting the dead jobs would include those
 * that died while the operator read the question. For unfinished jobs, `older_than_ms` would change the selection.
 */
export function asCounted(action: string, states: unknown, asOf: number): { as_of: number; older_than_ms?: number } {
  const deletesFinished = action === 'delete' && typeof states === 'string' && states.split(',').every((state) => FINISHED.includes(state));
  return { as_of: asOf, ...(deletesFinished && { older_than_ms: 0 }) };
}
