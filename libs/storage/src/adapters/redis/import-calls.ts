import { InvalidArgumentError, type MovedJob } from '../../contract/index.js';
import { encodeOptions } from './format.js';
import { writeAllFields } from './job-fields.js';

/**
 * Returns the arguments of the import script: the epoch floor, followed by the jobs. A job is its id, creation time, state, run time, whole
 * delay and time since it finished (both empty if they do not apply), its options, a list of hash fields, and a list of log lines.
 */
export function encodeImport(jobs: readonly MovedJob[], epochFloor: number): string[] {
  const args = [String(epochFloor)];
  for (const job of jobs) {
    const { id, createdAt, state, runAt, delayMs, finishedForMs, log } = job;
    if (state === 'active') throw new InvalidArgumentError('state', `job ${id} is active: its lease cannot be moved`);
    const fields: string[] = [];
    writeAllFields(job, (name, value) => fields.push(name, value));
    args.push(id, String(createdAt), state, String(runAt), rounded(delayMs), rounded(finishedForMs), encodeOptions(job));
    for (const list of [fields, log]) args.push(String(list.length), ...list);
  }
  return args;
}

function rounded(ms: number | null): string {
  return ms === null ? '' : String(Math.round(ms));
}
