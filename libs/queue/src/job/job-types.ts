import type { JobRequest } from './job-request.js';
import type { Job } from './job.js';

/**
 * Payload and result by job type, checked where jobs are enqueued and handled. An application adds its own:
 *
 *     declare module 'orchd/queue' {
 *       interface JobTypes {
 *         'mail.send': { payload: { to: string }; result: { messageId: string } };
 *       }
 *     }
 *
 * Types that are not in it are not checked.
 */
// eslint-disable-next-line @typescript-eslint/no-empty-object-type -- applications add its members
export interface JobTypes {}

/** What {@link JobTypes} says of a type, `Otherwise` where it says nothing. */
export type PayloadOf<T extends string, Otherwise = unknown> = T extends keyof JobTypes
  ? JobTypes[T] extends { payload: infer P }
    ? P
    : Otherwise
  : Otherwise;
export type ResultOf<T extends string, Otherwise = unknown> = T extends keyof JobTypes
  ? JobTypes[T] extends { result: infer R }
    ? R
    : Otherwise
  : Otherwise;

/** What the handler of a type is given. */
export type JobOf<T extends string> = Job<PayloadOf<T>, ResultOf<T>>;

/** A request for a job of one type. Its payload may be left out unless the type needs one. */
export type JobRequestOf<T extends string, P = unknown> = Omit<JobRequest, 'type' | 'payload'> & {
  readonly type: T;
} & (undefined extends PayloadOf<T, undefined> ? { readonly payload?: PayloadOf<T, P> } : { readonly payload: PayloadOf<T, P> });
