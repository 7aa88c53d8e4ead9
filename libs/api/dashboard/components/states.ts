import type { JobDto, ListedJobDto, QueueDto, StatsDto } from '@orchd/api';
import { isCleaningUp } from '@orchd/api/display';

export type State = JobDto['state'];

/** The states in life-cycle order. `since` is the heading of the time column in that state's list. */
export const STATES = {
  delayed: { label: 'Delayed', tone: 'scheduled', since: 'Runs' },
  ready: { label: 'Waiting', tone: 'waiting', since: 'Waiting since' },
  active: { label: 'Running', tone: 'running', since: 'Started' },
  done: { label: 'Done', tone: 'done', since: 'Finished' },
  dead: { label: 'Dead', tone: 'dead', since: 'Died' },
  cancelled: { label: 'Cancelled', tone: 'cancelled', since: 'Cancelled' },
} as const satisfies Record<State, { label: string; tone: string; since: string }>;

export const STATE_NAMES = Object.keys(STATES) as State[];

export function isState(text: string | undefined): text is State {
  return text !== undefined && Object.hasOwn(STATES, text);
}

export function isFinal(state: string | undefined): boolean {
  return state === 'done' || state === 'dead' || state === 'cancelled';
}

/** `force` cancels a job that is cleaning up. */
export type Verb = 'retry' | 'run' | 'cancel' | 'force' | 'delete';
export const VERB_LABELS: Readonly<Record<Verb, string>> = {
  retry: 'Retry',
  run: 'Run now',
  cancel: 'Cancel',
  force: 'Force cancel',
  delete: 'Delete',
};
export const VERBS: Readonly<Record<State, readonly Verb[]>> = {
  delayed: ['run', 'cancel', 'delete'],
  ready: ['cancel', 'delete'],
  active: ['cancel'],
  done: ['delete'],
  dead: ['retry', 'delete'],
  cancelled: ['retry', 'delete'],
};

/** Returns what a job waits for other than a time. The next attempt of a step counts for more than the waits next to it. */
export function awaitedBy({ waits_for: waitsFor, retrying }: Pick<ListedJobDto, 'waits_for' | 'retrying'>): ListedJobDto['waits_for'] {
  return retrying && waitsFor !== 'group' ? undefined : waitsFor;
}

/** "Run now" would do nothing for a job that waits for a slot. A parent's wait is only stopped from its own panel. */
export function verbsOf(job: Pick<ListedJobDto, 'state' | 'waits_for' | 'retrying' | 'emptied' | 'clean_up'>): readonly Verb[] {
  if (job.emptied || (job.state === 'cancelled' && job.clean_up)) return ['delete'];
  const verbs = awaitedBy(job) === undefined ? VERBS[job.state] : (['cancel'] as const);
  return verbs.map((verb) => (verb === 'cancel' && isCleaningUp(job) ? 'force' : verb));
}

export const WAIT_LABELS = {
  time: 'Waiting for a time',
  group: 'Waiting for a slot',
  children: 'Waiting for children',
  signal: 'Waiting for a signal',
} as const;

export function isWaitReason(text: string | undefined): text is keyof typeof WAIT_LABELS {
  return text !== undefined && Object.hasOwn(WAIT_LABELS, text);
}

/** The API counts jobs that wait for a slot as delayed. They are already due, so the page counts them as waiting. */
export function shownCount(counts: StatsDto, state: State): number;
export function shownCount(counts: QueueDto, state: State): number | undefined;
export function shownCount(counts: StatsDto | QueueDto, state: State): number | undefined {
  const parked = counts.waiting_for_slot ?? 0;
  if (state === 'delayed') return counts.delayed && Math.max(0, counts.delayed - parked);
  return state === 'ready' ? counts.ready + parked : counts[state];
}

/** Returns when the job entered its state or, for a delayed job, when it will run. */
export function stateTimestamp(job: ListedJobDto, now: number): number {
  // The run_at of such a job is a deadline or its next poll.
  if (awaitedBy(job) === 'children' || awaitedBy(job) === 'signal') return job.started_at ?? job.created_at;
  if (job.state === 'delayed') return job.run_at;
  // After "run now", a ready job's run_at can still be in the future.
  if (job.state === 'ready') return Math.min(job.run_at, now);
  return (job.state === 'active' ? job.started_at : job.finished_at) ?? job.created_at;
}
