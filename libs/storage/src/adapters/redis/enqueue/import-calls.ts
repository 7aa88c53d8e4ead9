import { InvalidArgumentError, type ImportOutcome, type MovedGroupHold, type MovedJob } from '../../../contract/index.js';
import type { ScriptRunner } from '../lua/script.js';
import { importHolds } from '../management/groups.lua.js';
import { encodeOptions } from '../schema/format.js';
import { ALL_ENTRIES, writeFields } from '../schema/job-fields.js';
import { encodeSaved } from '../schema/record-codec.js';
import { importJobs, stageSaved } from './import.lua.js';
import { isFingerprintDigest } from '../../../shared-rules/fingerprint.js';

/** Bounds the saved values that one script call stages. */
const STAGING_STEP = { values: 500, characters: 2 ** 19 };

/** Implements `JobImporter.importJobs`. Saved values are staged first, because a job can have too many for one script call. */
export async function importAll(runner: ScriptRunner, jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
  const args = encodeImport(jobs, epochFloor);
  for (const job of jobs) for (const staging of encodeStaging(job)) await runner.run(stageSaved, staging);
  return (await runner.run(importJobs, args)) as ImportOutcome[];
}

export async function importAllHolds(runner: ScriptRunner, holds: readonly MovedGroupHold[]): Promise<void> {
  for (let at = 0; at < holds.length; at += STAGING_STEP.values) {
    const step = holds.slice(at, at + STAGING_STEP.values);
    const args = step.flatMap(({ queue, key, reason, until, expiresAt }) => [queue, key, reason, String(until), String(expiresAt)]);
    await runner.run(importHolds, args);
  }
}

/**
 * Returns the arguments of the import script: the epoch floor, followed by the jobs. A job is its id, creation time, state, run time, whole
 * delay and time since it finished (both empty if they do not apply), its options, 1 if it has staged saved values, a list of hash fields,
 * and a list of log lines.
 */
function encodeImport(jobs: readonly MovedJob[], epochFloor: number): string[] {
  const args = [String(epochFloor)];
  for (const job of jobs) {
    const { id, createdAt, state, runAt, delayMs, finishedForMs, log } = job;
    if (state === 'active') throw new InvalidArgumentError('state', `job ${id} is active: its lease cannot be moved`);
    const fields: string[] = [];
    const hasDigest = isFingerprintDigest(job.fingerprint ?? '');
    writeFields(ALL_ENTRIES, job, (name, value) => fields.push(name, name === 'print' && hasDigest ? job.fingerprint! : value));
    args.push(id, String(createdAt), state, String(runAt), rounded(delayMs), rounded(finishedForMs), encodeOptions(job));
    args.push((job.saved ?? job.signals) === undefined ? '0' : '1');
    for (const list of [fields, log]) args.push(String(list.length), ...list);
  }
  return args;
}

function rounded(ms: number | null): string {
  return ms === null ? '' : String(Math.round(ms));
}

/** Yields the arguments of the `stageSaved` calls that a job needs, if any. */
function* encodeStaging({ id, createdAt, saved = [], signals = [] }: MovedJob): Generator<string[]> {
  const values = [
    ...saved.map((value) => [value.state ?? '', value.name, value.note ?? '', encodeSaved(value)]),
    ...signals.map(({ seq, at, name, key, text }) => ['signal', String(seq), rounded(at), name, key ?? '', text]),
  ];
  for (let next = 0; next < values.length;) {
    const args = [id, String(createdAt)];
    const end = Math.min(values.length, next + STAGING_STEP.values);
    for (let characters = 0; next < end && characters < STAGING_STEP.characters; next++) {
      const value = values[next]!;
      args.push(...value);
      characters += value.at(-1)!.length;
    }
    yield args;
  }
}
