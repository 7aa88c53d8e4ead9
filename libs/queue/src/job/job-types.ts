import type { JobRequest } from './job-request.js';
import type { Job } from './job.js';

/**
 * Declares the payload and result of each job type, so that TypeScript checks them in `enqueue` and in handlers. Types that are not listed
 * are not checked. Add yours by module augmentation:
 *
 *     declare module 'orchd/queue' {
 *       interface JobTypes {
 *         'mail.send': { payload: { to: string }; result: { messageId: string } };
 *       }
 *     }
 */
// eslint-disable-next-line @typescript-eslint/no-empty-object-type -- applications add its members
export interface JobTypes {}

/** The payload type that {@link JobTypes} declares for a job type, or `Otherwise` if it declares none. */
export type PayloadOf<T extends string, Otherwise = unknown> = T extends keyof JobTypes
  ? JobTypes[T] extends { payload: infer P }
    ? P
    : Otherwise
  : Otherwise;
/** The result type that {@link JobTypes} declares for a job type, or `Otherwise` if it declares none. */
export type ResultOf<T extends string, Otherwise = unknown> = T extends keyof JobTypes
  ? JobTypes[T] extends { result: infer R }
    ? R
    : Otherwise
  : Otherwise;

/** The job that the handler of a type receives. */
export type JobOf<T extends string> = Job<PayloadOf<T>, ResultOf<T>>;

/** A request for a job of one type. The payload is required only if {@link JobTypes} requires it. */
export type JobRequestOf<T extends string, P = unknown> = Omit<JobRequest, 'type' | 'payload'> & {
  readonly type: T;
} & (undefined extends PayloadOf<T, undefined> ? { readonly payload?: PayloadOf<T, P> } : { readonly payload: PayloadOf<T, P> });
