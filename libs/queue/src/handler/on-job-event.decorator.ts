import { SetMetadata } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import type { Job } from '../job/job.js';
import type { JobEventName } from './job-events.js';

export const JOB_EVENT_METADATA = 'orchd:job-events';

export interface JobEventMetadata {
  readonly event: JobEventName;
  readonly method: string;
  readonly type: string | undefined;
}

const reflector = new Reflector();

/**
 * Calls a method of a provider or a controller, with the job and after a failed attempt the error, when this is what has become of a job that a worker of this
 * process runs: see {@link JobEventName}. The class must be a singleton.
 */
export function OnJobEvent(event: JobEventName, options: { readonly type?: string } = {}) {
  return <M extends (job: Job<never, never>, error: Error) => unknown>(
    target: object,
    method: string,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    // Kept with the class: a look at each class costs less than one at each method of an application.
    const others = reflector.get<JobEventMetadata[] | undefined>(JOB_EVENT_METADATA, target.constructor as () => void) ?? [];
    SetMetadata(JOB_EVENT_METADATA, [...others, { event, method, type: options.type }])(target.constructor);
  };
}
