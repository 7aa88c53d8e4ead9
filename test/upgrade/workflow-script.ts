// How a workflow in the golden logs is described: its handler, what an operator does to it, and how it must finish.
import type { CancelContext, HandlerOptions, Job, JobRequest, Queue, WorkflowContext } from 'orchd';

export const DAY = 86_400_000;
export const WEEK = 7 * DAY;

/** Each function returns a step's function, which records its run and returns its name. */
export interface Work {
  readonly done: (name: string) => () => string;
  /** The step fails during the outage. */
  readonly flaky: (name: string) => () => string;
  /** The step fails in its first run during the outage. */
  readonly recovering: (name: string) => () => string;
  /** The step takes at least this long during the outage. */
  readonly slow: (name: string, ms: number) => () => Promise<string>;
  /** The step does not return during the outage. */
  readonly hanging: (name: string) => () => string | Promise<string>;
}

export interface Workflow {
  /** The first release that can run the workflow. Its log, and those of all later releases, have the job. */
  readonly since: string;
  /** The last release whose log has the job, if later ones would leave it in another state. */
  readonly until?: string;
  /** What the release itself would do instead, if it had not stored the outcome yet. */
  readonly onRelease?: Pick<Workflow, 'runs' | 'job'>;
  readonly request?: Partial<JobRequest>;
  readonly options?: HandlerOptions;
  readonly handle: (ctx: WorkflowContext, work: Work) => Promise<unknown>;
  readonly onCancel?: (ctx: CancelContext, work: Work) => Promise<unknown>;
  /** What the operator did during the outage, once the job had stopped. */
  readonly before?: (queue: Queue, id: string) => Promise<unknown>;
  /** What the operator did last, while the queue was paused. */
  readonly whilePaused?: (queue: Queue, id: string) => Promise<unknown>;
  /** What the operator does eight days later. */
  readonly after?: (queue: Queue, id: string) => Promise<unknown>;
  /** The steps that are left to run, and how the job finishes. */
  readonly runs: readonly string[];
  readonly job: Partial<Job>;
}

/** The payload of a child that records its run for the workflow `of`. */
export interface Part {
  readonly of: string;
  readonly name: string;
}

export const done = (result: unknown): Partial<Job> => ({ state: 'done', result });
export const retry = (queue: Queue, id: string) => queue.retry(id);
