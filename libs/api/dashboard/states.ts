import type { JobDto } from '@orchd/api';

export type State = JobDto['state'];

/** In the order in which a job lives. `word` is what the page says, `since` what the instant beside a job in a list means. */
export const STATES = {
  delayed: { word: 'Scheduled', look: 'scheduled', since: 'Runs' },
  ready: { word: 'Waiting', look: 'waiting', since: 'Waits since' },
  active: { word: 'Running', look: 'running', since: 'Runs since' },
  done: { word: 'Done', look: 'done', since: 'Done' },
  dead: { word: 'Dead', look: 'dead', since: 'Died' },
  cancelled: { word: 'Cancelled', look: 'cancelled', since: 'Cancelled' },
} as const satisfies Record<State, { word: string; look: string; since: string }>;

export const STATE_NAMES = Object.keys(STATES) as State[];

export function isState(text: string | undefined): text is State {
  return text !== undefined && Object.hasOwn(STATES, text);
}

export function isFinal(state: string | undefined): boolean {
  return state === 'done' || state === 'dead' || state === 'cancelled';
}

/** What can be done with a job in this state. */
export type Verb = 'retry' | 'run' | 'cancel' | 'delete';
export const VERBS: Readonly<Record<State, readonly Verb[]>> = {
  delayed: ['run', 'cancel'],
  ready: ['cancel'],
  active: ['cancel'],
  done: ['delete'],
  dead: ['retry', 'delete'],
  cancelled: ['delete'],
};

/** When what the state means began or will begin. */
export function sinceWhen(job: Pick<JobDto, 'state' | 'run_at' | 'started_at' | 'finished_at' | 'created_at'>, now: number): number {
  if (job.state === 'delayed') return job.run_at;
  // It may have been made ready before its time.
  if (job.state === 'ready') return Math.min(job.run_at, now);
  return (job.state === 'active' ? job.started_at : job.finished_at) ?? job.created_at;
}
