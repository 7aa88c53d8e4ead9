import type { JobCounts, JobState, StorageFigures, StorageHealth } from '../contract/index.js';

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

/** Describes how full the storage is, what happens at its limit, and what to do. */
export function memoryWarning({ figures, evictionPolicy }: Pick<StorageHealth, 'figures' | 'evictionPolicy'>, counts: JobCounts): string {
  const { memoryUsedRatio = 0, deletedEarly } = figures;
  const usage = `The storage uses ${Math.min(100, Math.round(100 * memoryUsedRatio))}% of its memory limit`;
  const makesRoom = deletedEarly !== undefined;
  const advice = jobAdvice(counts, makesRoom);
  if (evictionPolicy === undefined) {
    const room = makesRoom ? "Node's --max-old-space-size" : "the server's maxmemory, which counts other keys too";
    return [`${usage}, and rejects new jobs at that limit.`, ...advice, `For more room, raise ${room}.`].join(' ');
  }
  // A server that evicts is often filled by an application's cache, in which case deleting jobs does not help.
  return [
    `${usage}.`,
    `At that limit, Redis evicts keys that expire (maxmemory-policy ${evictionPolicy}), and accepts jobs only while such keys are left.`,
    'For more room, raise maxmemory, or give orchd a Redis of its own.',
    ...(advice.length > 0 ? ['Removing jobs only helps if they, and not other keys, use the memory.', ...advice] : []),
  ].join(' ');
}

/** Returns sentences on which state has the most jobs, and how to have fewer of them. */
function jobAdvice(counts: JobCounts, makesRoom: boolean): string[] {
  const states = (Object.keys(ADVICE) as JobState[]).filter((state) => !makesRoom || (state !== 'done' && state !== 'cancelled'));
  const most = states.reduce((a, b) => (counts[b] > counts[a] ? b : a));
  const count = (state: JobState): string => counts[state].toLocaleString('en-US');
  const sentences = [
    counts[most] > 0 && `By number, most of the jobs that count toward it are ${most} (${count(most)}). ${ADVICE[most]}.`,
    // A few dead jobs can be larger than all the others, and nothing deletes them by default.
    most !== 'dead' && counts.dead > 0 && `It also keeps dead jobs (${count('dead')}), which may be larger. ${ADVICE.dead}.`,
  ];
  return sentences.filter((sentence) => sentence !== false);
}
