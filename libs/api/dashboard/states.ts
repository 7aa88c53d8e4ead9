import type { JobDto } from '@orchd/api';

export type State = JobDto['state'];

/** The states in life-cycle order. `since` is the heading of the time column in that state's list. */
export const STATES = {
  delayed: { label: 'Scheduled', tone: 'scheduled', since: 'Runs' },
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

export type Verb = 'retry' | 'run' | 'cancel' | 'delete';
export const VERB_LABELS: Readonly<Record<Verb, string>> = { retry: 'Retry', run: 'Run now', cancel: 'Cancel', delete: 'Delete' };
/** The actions that are available in each state. */
export const VERBS: Readonly<Record<State, readonly Verb[]>> = {
  delayed: ['run', 'cancel'],
  ready: ['cancel'],
  active: ['cancel'],
  done: ['delete'],
  dead: ['retry', 'delete'],
  cancelled: ['delete'],
};

/** Returns when the job entered its state or, for a delayed job, when it will run. */
export function stateTimestamp(job: Pick<JobDto, 'state' | 'run_at' | 'started_at' | 'finished_at' | 'created_at'>, now: number): number {
  if (job.state === 'delayed') return job.run_at;
  // After "run now", a ready job's run_at can still be in the future.
  if (job.state === 'ready') return Math.min(job.run_at, now);
  return (job.state === 'active' ? job.started_at : job.finished_at) ?? job.created_at;
}
