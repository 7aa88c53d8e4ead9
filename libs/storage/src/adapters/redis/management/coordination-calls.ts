// Reads and changes schedules and shared records.
import { LIMITS, tooManySchedules } from '../../../contract/index.js';
import type { RecordChange, RecordQuery, ScheduleChange, ScheduleQuery, ScheduleRecord, SharedRecord } from '../../../contract/index.js';
import { isExtendedSchedule } from '../../../contract/checks/arguments.js';
import type { ScriptRunner } from '../lua/script.js';
import { nameRange } from '../schema/record-codec.js';
import { changeRecord, listRecords, sweepRecords } from './records.lua.js';
import { changeSchedule, readSchedules, scheduleNames } from './schedules.lua.js';

/** The number of schedules per reply. It is limited because other replies queue behind it. */
const STEP = 100;
/** The fewest record names that a step examines, so that a small page gets past expired records quickly. */
const MIN_STEP = 20;

export async function findSchedules(runner: ScriptRunner, query: ScheduleQuery): Promise<ScheduleRecord[]> {
  const { dueBy = Infinity, limit = Infinity } = query;
  const records: ScheduleRecord[] = [];
  let after = query.after ?? '';
  do {
    const reply = query.name === undefined ? await runner.run(scheduleNames, [String(query.dueBy ?? ''), after]) : [[query.name], ''];
    const [found, next] = reply as [names: string[], next: string];
    // Names are ASCII, so JavaScript sorts them in the same way as Redis.
    const names = found.filter((name) => name > after).sort();
    while (names.length > 0 && records.length < limit) {
      const rows = (await runner.run(readSchedules, names.splice(0, Math.min(STEP, limit - records.length)))) as string[][];
      const page = rows.map(([name, text, due]) => ({ name: name!, text: text!, dueAt: due === '' ? null : Number(due) }));
      records.push(...page.filter(({ dueAt }) => (dueAt ?? Infinity) <= dueBy));
    }
    after = next;
  } while (after !== '' && records.length < limit);
  return records;
}

export async function applyScheduleChange(runner: ScriptRunner, change: ScheduleChange): Promise<boolean> {
  const { name, expected, next } = change;
  const args = [name, expected ?? '', next?.text ?? '', String(next?.dueAt ?? ''), isExtendedSchedule(change) ? '1' : ''];
  const reply = await runner.run(changeSchedule, args);
  if (reply === 'too many') throw tooManySchedules(LIMITS.manySchedules);
  return reply === 'changed';
}

export async function findRecords(runner: ScriptRunner, kind: string, query: Required<RecordQuery>): Promise<SharedRecord[]> {
  const records: SharedRecord[] = [];
  let { after } = query;
  do {
    const args = [kind, ...nameRange(query.prefix, after), String(Math.max(MIN_STEP, query.limit - records.length))];
    const [page, next] = (await runner.run(listRecords, args)) as [[string, string, string][], string];
    for (const [name, text, ageMs] of page) records.push({ name, text, ageMs: Number(ageMs) });
    after = next;
  } while (after !== '' && records.length < query.limit);
  return records.slice(0, query.limit);
}

/** Every change is as durable as a job, because Redis has no cheaper kind of write. */
export async function applyRecordChange(runner: ScriptRunner, { kind, name, text, expected, ttlMs }: RecordChange): Promise<boolean> {
  const args = [kind, name, expected === undefined ? '' : encodeText(expected), encodeText(text), String(ttlMs ?? '')];
  return (await runner.run(changeRecord, args)) === 1;
}

/** Resolves with true if more records may have expired. */
export async function sweepExpired(runner: ScriptRunner, kinds: Iterable<string>): Promise<boolean> {
  return (await Promise.all(Array.from(kinds, (kind) => runner.run(sweepRecords, [kind])))).includes(1);
}

function encodeText(text: string | null): string {
  return text === null ? '-' : `=${text}`;
}
