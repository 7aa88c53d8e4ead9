import type { RecordedError } from '@orchd/storage/core';
import { DeliveryEnded } from './job-context.js';
import type { StepFailure } from './job-events.js';
import type { SavedAttempts } from '../saved/step-format.js';
import { parseStored, type Job } from '../job/job.js';
import { stringify } from '../job/json-text.js';

/** A failed attempt of a job, or of one of its steps. */
export interface JobFailure {
  /** The error message. */
  readonly error: string;
  /** The name of the step, if it has its own attempts. A long name is truncated. */
  readonly step?: string;
  /** When the attempt failed, in epoch milliseconds. */
  readonly at: number;
}

/** This leaves room for the error in a line of a job's log. */
const MAX_NAME = 100;
const RETRY_LINE = /^delivery (\d+) scheduled a retry of step ("(?:[^"\\]|\\.)*"), which failed at (\S+Z): (.*)$/s;
const FINAL_STEP = /^step '(.*?)' failed after \d+ attempts?/;
const CANCELLED = new DeliveryEnded('cancelled').message;

/**
 * Returns the failure after which a job is waiting for a retry, or the one that a dead job died of. It returns undefined for any other job,
 * including one that is running, or that has overcome its `error` and is now sleeping.
 */
export function lastFailure(job: Omit<Job, 'payload' | 'result'>): JobFailure | undefined {
  const { state, error, waitsFor = 'group' } = job;
  if (state === 'dead' && error) return { error: error.message, step: FINAL_STEP.exec(error.message)?.[1], at: error.at };
  // An operator's retry resets `starts`, but keeps the error and the log.
  if ((state !== 'delayed' && state !== 'ready') || waitsFor !== 'group' || job.starts === 0) return undefined;
  const [, epoch, name = '', time = '', message = ''] = RETRY_LINE.exec(job.log.at(-1) ?? '') ?? [];
  if (epoch === String(job.epoch)) return { error: message, step: String(parseStored(name)), at: Date.parse(time) };
  return error && error.at >= job.startedAt! && !isCancellation(job, error) ? { error: error.message, at: error.at } : undefined;
}

/** Whether the handler threw the error because its job was cancelled. The storage records it, although no attempt has failed. */
export function isCancellation(job: Pick<Job, 'state' | 'cancelRequested' | 'cleanUp' | 'finishedAt'>, error: RecordedError): boolean {
  const hasFinishedJob = job.state === 'cancelled' && job.cancelRequested && !job.cleanUp && error.at === job.finishedAt;
  return error.code === 'failed' && (hasFinishedJob || error.message.includes(CANCELLED));
}

export function stepFailureLine({ name, attempt, maxAttempts }: StepFailure, text: string): string {
  return `step '${name}' failed, attempt ${attempt} of ${maxAttempts}: ${text}`;
}

/** The last line in the log of a job that is released for a step's backoff. Unlike the saved values, the log is part of every list. */
export function retryLine(epoch: number, step: string, { error, text = error.message, failedAt }: SavedAttempts): string {
  const name = stringify(step.slice(0, MAX_NAME));
  return `delivery ${epoch} scheduled a retry of step ${name}, which failed at ${new Date(failedAt).toISOString()}: ${text}`;
}
