import { SetMetadata } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import type { Job } from '../job/job.js';
import type { JobEventFilter, JobEventName } from './job-events.js';
import { JOB_EVENT_METADATA } from './metadata-keys.js';

export interface JobEventMetadata {
  readonly event: JobEventName;
  readonly method: string;
  readonly filter: JobEventFilter;
}

const reflector = new Reflector();

/**
 * Calls a method of a singleton provider or controller when a job that runs in this process emits the event. The method receives the job
 * and, after a failed attempt, the error. See {@link JobEventName}.
 *
 * @param options restricts the listener to the jobs of a type or a queue
 */
export function OnJobEvent(event: JobEventName, options: JobEventFilter = {}) {
  return <M extends (job: Job<never, never>, error: Error) => unknown>(
    target: object,
    method: string,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    // The metadata is stored on the class, because scanning classes is cheaper than scanning every method of an application.
    const others = reflector.get<JobEventMetadata[] | undefined>(JOB_EVENT_METADATA, target.constructor as () => void) ?? [];
    SetMetadata(JOB_EVENT_METADATA, [...others, { event, method, filter: options }])(target.constructor);
  };
}
