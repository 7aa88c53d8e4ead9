import { tooManySchedules, type ScheduleChange, type ScheduleQuery, type ScheduleRecord } from '../../contract/index.js';
import { changeSchedule, readSchedules, scheduleNames } from './lua/schedules.lua.js';
import type { ScriptRunner } from './script.js';

/** The number of schedules per reply. It is limited because other replies queue behind it. */
const STEP = 100;

export async function findSchedules(runner: ScriptRunner, query: ScheduleQuery): Promise<ScheduleRecord[]> {
  const names = query.name === undefined ? ((await runner.run(scheduleNames, [String(query.dueBy ?? '')])) as string[]) : [query.name];
  const records: ScheduleRecord[] = [];
  for (let at = 0; at < names.length; at += STEP) {
    const found = (await runner.run(readSchedules, names.slice(at, at + STEP))) as [string, string, string][];
    for (const [name, text, due] of found) records.push({ name, text, dueAt: due === '' ? null : Number(due) });
  }
  return records.filter(({ dueAt }) => (dueAt ?? Infinity) <= (query.dueBy ?? Infinity));
}

export async function applyScheduleChange(runner: ScriptRunner, { name, expected, next }: ScheduleChange): Promise<boolean> {
  const reply = await runner.run(changeSchedule, [name, expected ?? '', next?.text ?? '', String(next?.dueAt ?? '')]);
  if (reply === 'too many') throw tooManySchedules();
  return reply === 'changed';
}
