import type { JobCounts, JobState, StorageFigures } from './index.js';

/** The alert OrchdStorageFills has the same threshold. */
const FILLING_FROM = 0.75;

const ADVICE: Readonly<Record<JobState, string>> = {
  dead: 'If you need none of them, run "orchd jobs delete --all --state dead". Give the workers keepDeadMs (--keep-dead-ms)',
  done: 'Run "orchd jobs delete --all --state done", which frees their dedupe keys, and lower keepFinished (--keep-finished)',
  cancelled: 'Run "orchd jobs delete --all --state cancelled", and lower keepFinished (--keep-finished)',
  ready: 'Resume paused queues, or add workers',
  delayed: 'Delete those that are no longer needed',
  active: 'Use smaller payloads and steps',
};

export function isFilling({ memoryUsedRatio = 0 }: StorageFigures): boolean {
  return memoryUsedRatio >= FILLING_FROM;
}

/** Describes how full the storage is, which state has the most jobs, and what to do. */
export function memoryWarning({ memoryUsedRatio = 0, deletedEarly }: StorageFigures, counts: JobCounts): string {
  const makesRoom = deletedEarly !== undefined;
  const states = (Object.keys(ADVICE) as JobState[]).filter((state) => !makesRoom || (state !== 'done' && state !== 'cancelled'));
  const most = states.reduce((a, b) => (counts[b] > counts[a] ? b : a));
  const count = (state: JobState): string => counts[state].toLocaleString('en-US');
  const sentences = [
    `The storage uses ${Math.min(100, Math.round(100 * memoryUsedRatio))}% of its memory limit, and rejects new jobs at that limit.`,
    counts[most] > 0 && `By number, most of the jobs that count toward it are ${most} (${count(most)}). ${ADVICE[most]}.`,
    // A few dead jobs can be larger than all the others, and nothing deletes them by default.
    most !== 'dead' && counts.dead > 0 && `It also keeps dead jobs (${count('dead')}), which may be larger. ${ADVICE.dead}.`,
    makesRoom
      ? "For more room, raise Node's --max-old-space-size."
      : "For more room, raise the server's maxmemory, which counts other keys too.",
  ];
  return sentences.filter(Boolean).join(' ');
}
