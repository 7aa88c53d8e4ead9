// Hints about what a retry or an update leaves undone. They go to standard error, and never make the command fail.
import type { JobDto, SavedPageDto } from '@orchd/api';
import { report } from '../cli/output.js';
import { pathOf, type ServiceClient } from './service-client.js';

/** Finding the parents takes one request per retried job. */
const MAX_JOBS_CHECKED = 50;

export async function hintAtDeadParents(service: ServiceClient, retried: readonly string[]): Promise<void> {
  const find = (id: string): Promise<JobDto | null> => service.get<JobDto>(pathOf('jobs', id)).catch(() => null);
  const children = await Promise.all(retried.slice(0, MAX_JOBS_CHECKED).map(find));
  for (const id of new Set(children.flatMap((child) => child?.parent ?? []))) {
    const parent = await find(id);
    if (parent?.state !== 'dead' || parent.emptied || parent.no_retry) continue;
    const others = parent.child_counts?.dead ? `it has more dead children (orchd jobs retry --all --parent ${id}); ` : '';
    report(
      `the parent job is dead, and does not continue by itself; ${others}when its children have finished, run: orchd jobs retry ${id}`,
    );
  }
}

export async function hintAtSavedWork(service: ServiceClient, { id, state }: JobDto): Promise<void> {
  const path = pathOf('jobs', id);
  const [job, steps] = await Promise.all([
    service.get<JobDto>(path).catch(() => null),
    service.get<SavedPageDto>(`${path}/saved`, { of: 'steps' }).catch(() => null),
  ]);
  if (!job?.child_counts && !steps?.values.length) return;
  const cancel = state === 'dead' || state === 'cancelled' ? '' : 'cancel the job and ';
  const advice = job?.parent
    ? "start its parent over, which also repeats the parent's steps and other children"
    : `${cancel}run: orchd jobs start-over ${id}`;
  report(`the job's saved steps and children stay, and do not run again with the new payload; to repeat them, ${advice}`);
}
