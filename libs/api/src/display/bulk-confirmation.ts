const FINISHED: readonly string[] = ['done', 'dead', 'cancelled'];

/**
 * Returns the parameters that limit a bulk action to the jobs of its dry run. With `as_of` alone, deleting the dead jobs would include those
 * that died while the operator read the question. For unfinished jobs, `older_than_ms` would change the selection.
 */
export function asCounted(action: string, states: unknown, asOf: number): { as_of: number; older_than_ms?: number } {
  const deletesFinished = action === 'delete' && typeof states === 'string' && states.split(',').every((state) => FINISHED.includes(state));
  return { as_of: asOf, ...(deletesFinished && { older_than_ms: 0 }) };
}
