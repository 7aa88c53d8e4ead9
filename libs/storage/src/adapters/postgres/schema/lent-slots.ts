import type { CheckedJob } from '../../../contract/index.js';

export interface LentSlots {
  /** The ids of the new jobs that have `keepSlot` and a new descendant in their group. */
  readonly lenders: ReadonlySet<string>;
  /** One descendant of the running parent for each group in which a stored ancestor may have to lend its slot. */
  readonly borrowers: readonly CheckedJob[];
}

/** Finds the slots that the jobs of one insert borrow (R19). Each job borrows from its nearest ancestor in the same group. */
export function lentSlots(jobs: readonly CheckedJob[]): LentSlots {
  const byId = new Map(jobs.map((job) => [job.id, job]));
  const parentOf = ({ parent, parentEpoch }: CheckedJob): CheckedJob | undefined =>
    parent === undefined || parentEpoch !== undefined ? undefined : byId.get(parent);
  const lenders = new Set<string>();
  const borrowers = new Map<string, CheckedJob>();
  for (const job of jobs) {
    const { queue, group } = job;
    if (group === undefined) continue;
    let below = job;
    let above = parentOf(job);
    while (above !== undefined && (above.queue !== queue || above.group?.key !== group.key)) [below, above] = [above, parentOf(above)];
    if (above?.group!.keepSlot) lenders.add(above.id);
    if (above === undefined && below.parentEpoch !== undefined) borrowers.set(`${queue} ${group.key}`, job);
  }
  return { lenders, borrowers: [...borrowers.values()] };
}
