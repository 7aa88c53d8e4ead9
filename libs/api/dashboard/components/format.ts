import type { ListedJobDto } from '@orchd/api';
import { count } from '@orchd/api/problems';
import { maskText } from '@orchd/api/display';

export { bytes, clock, clockMinute, count, dateTime, duration, fromNow, jobs, roughly } from '@orchd/api/problems';

export function children(value: number, adjective?: string): string {
  return [count(value), adjective, value === 1 ? 'child' : 'children'].filter(Boolean).join(' ');
}

/** Generated IDs start with a timestamp, so their last characters distinguish them best. A schedule's job shows the schedule. */
export function shortId(id: string): string {
  const schedule = /([\w-]{1,24}):\d{4}-\d\d-\d\dT[\d:.]+Z$/.exec(id)?.[1];
  if (schedule !== undefined) return schedule;
  // The ids of `ctx.children` end with digests of the parent and the call, and the child's index.
  const child = /(\w{3})-\w{13}(\w{3})-(\d{10})$/.exec(id);
  if (child) return `…${child[1]}-${child[2]}[${Number(child[3])}]`;
  return id.length > 24 ? `…${id.slice(-8)}` : id;
}

export function jobName({ type, id }: Pick<ListedJobDto, 'type' | 'id'>): string {
  return `${type} ${shortId(id)}`;
}

export function errorSummary(message: string): string {
  return maskText(firstLine(message));
}

/** Whether the job was cancelled because of `expireAfterMs`. It keeps that error after a retry, so the times are compared too. */
export function hasExpired({ error, finished_at: finished }: ListedJobDto): boolean {
  return error?.at === finished && /^expired: it had not started \d+ ms after it was due \(expireAfterMs\)$/.test(error.message);
}

export function firstLine(text: string): string {
  return text.split('\n', 1)[0] ?? '';
}
