// The last line in the log of a job that is released for a step's backoff. Unlike the saved values, the log is part of every list.
import { parseStored } from '../../job/job.js';
import { stringify } from '../../job/json-text.js';
import type { SavedAttempts } from './step-format.js';

/** This leaves room for the error in a line of a job's log. */
const MAX_NAME = 100;
const RETRY_LINE = /^delivery (\d+) scheduled a retry of step ("(?:[^"\\]|\\.)*"), which failed at (\S+Z): (.*)$/s;

export function retryLine(epoch: number, step: string, { error, text = error.message, failedAt }: SavedAttempts): string {
  const name = stringify(step.slice(0, MAX_NAME));
  return `delivery ${epoch} scheduled a retry of step ${name}, which failed at ${new Date(failedAt).toISOString()}: ${text}`;
}

/** Returns undefined unless the line is a retry line from the delivery with this epoch. */
export function readRetryLine(epoch: number, line = ''): { error: string; step: string; at: number } | undefined {
  const [, writtenIn, name = '', time = '', error = ''] = RETRY_LINE.exec(line) ?? [];
  return writtenIn === String(epoch) ? { error, step: String(parseStored(name)), at: Date.parse(time) } : undefined;
}
