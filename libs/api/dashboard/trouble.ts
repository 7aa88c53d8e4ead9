import type { ErrorsDto, QueueDto, StatsDto, UnservedJobsDto } from '@orchd/api';
import { clockMinute, count, firstLine, jobs, span } from './words.js';

/** A job that waits longer than this makes its queue one that falls behind. */
export const LATE_MS = 60_000;
const MOST_ERRORS = 3;

export type ErrorGroup = ErrorsDto['errors'][number];

/** The service groups by so much of the first line. */
const ERROR_LENGTH = 300;

/** Whether a dead job of the group's queue and type belongs to it: a search for the error's text finds others too, `code 10` for `code 1`. */
export function isOfGroup({ queue, type, error }: ErrorGroup, all: readonly ErrorGroup[]): (message: string) => boolean {
  const fixedLength = (pattern: string): number => pattern.replaceAll('…', '').length;
  const narrower = all.filter((one) => one.queue === queue && one.type === type && fixedLength(one.error) > fixedLength(error));
  return (message) => {
    const line = firstLine(message).slice(0, ERROR_LENGTH);
    return fits(line, error) && !narrower.some((other) => fits(line, other.error));
  };
}

/** In a pattern `…` stands for anything. */
function fits(line: string, pattern: string): boolean {
  const parts = pattern.split('…');
  if (line === pattern || parts.length === 1) return line === pattern;
  const [first, last] = [parts[0]!, parts.at(-1)!];
  if (!line.startsWith(first) || !line.endsWith(last)) return false;
  let from = first.length;
  for (const part of parts.slice(1, -1)) {
    const at = line.indexOf(part, from);
    if (at < 0) return false;
    from = at + part.length;
  }
  return from + last.length <= line.length;
}

/** What is wrong, in words, with what may mend it. */
export interface Trouble {
  readonly look: 'dead' | 'waiting' | 'paused';
  readonly title: string;
  readonly text: string;
  /** What a machine wrote. */
  readonly error?: string;
  readonly queue?: string;
  readonly type?: string;
  readonly isPaused?: boolean;
  /** The dead jobs that this is about. */
  readonly group?: ErrorGroup;
  /** Where there is more to see. */
  readonly shows?: 'waiting' | 'workers';
}

export interface Facts {
  readonly now: number;
  readonly stats: Pick<StatsDto, 'workers' | 'storage' | 'unserved'>;
  readonly queues: readonly QueueDto[];
  readonly errors: ErrorsDto;
}

/** The worst first. What died longer ago than an hour is no news. */
export function findTrouble({ now, stats, queues, errors }: Facts): Trouble[] {
  const { workers, storage, unserved } = stats;
  const found: Trouble[] = [];
  if (!storage.writable)
    found.push({ look: 'dead', title: 'orchd takes no jobs', text: 'Its storage cannot be written to: the log of the service says why.' });
  const paused = new Set(queues.filter((queue) => queue.paused).map(({ queue }) => queue));
  const fresh = errors.errors.filter(({ last_hour }) => last_hour > 0).toSorted((a, b) => b.last_hour - a.last_hour);
  // The others are under "Why jobs are dead".
  found.push(...fresh.slice(0, MOST_ERRORS).map((group) => dying(group, paused.has(group.queue), now)));
  const silent = workers.configured - workers.healthy;
  if (silent > 0) {
    const title = `${silent} of ${workers.configured} workers ${silent === 1 ? 'does' : 'do'} not work`;
    found.push({ look: 'waiting', title, text: 'Their handlers give no sign of life; orchd replaces them.', shows: 'workers' });
  }
  found.push(...unserved.map(waitsInVain));
  for (const { queue, ready, active, paused: isPaused, oldest_at: oldest } of queues) {
    const waited = oldest === null ? 0 : now - oldest;
    if (isPaused && ready > 0) {
      const text = `${jobs(ready)} ${ready === 1 ? 'waits' : 'wait'}${waited > LATE_MS ? `, the oldest for ${span(waited)}` : ''}.`;
      found.push({ look: 'paused', title: `${queue} is paused`, text, queue, isPaused });
    } else if (!isPaused && waited > LATE_MS && !unserved.some((one) => one.queue === queue)) {
      found.push({
        look: 'waiting',
        title: `${queue} falls behind`,
        text: `${jobs(ready)} ${ready === 1 ? 'waits' : 'wait'}, the oldest for ${span(waited)}.${active === 0 ? ' None runs: has any process workers for this queue, and the handler? Their logs say.' : ''}`,
        queue,
        shows: 'waiting',
      });
    }
  }
  return found;
}

const REASONS: Readonly<Record<UnservedJobsDto['reason'], string>> = {
  no_workers: 'no worker of this process serves the queue',
  no_handler: 'this process has no handler for them',
  not_loading: 'the module of their handler cannot be loaded, see the log',
};

function waitsInVain({ queue, type, jobs: ready, has_more: hasMore, oldest_s: ageS, reason }: UnservedJobsDto): Trouble {
  const many = `${jobs(ready)}${hasMore ? ' or more' : ''}`;
  const text = `${many} ${ready === 1 ? 'waits' : 'wait'} in ${queue}, the oldest for ${span(ageS * 1000)}: ${REASONS[reason]}.`;
  return { look: 'waiting', title: `Nothing here runs ${type}`, text, queue, type, shows: 'waiting' };
}

function dying(group: ErrorGroup, isPaused: boolean, now: number): Trouble {
  const { type, queue, last_hour: died, first_at: first, last_at: last, error } = group;
  const stillDies = now - last < 60_000;
  const took = last - first;
  const inTime = stillDies && took > 1000 ? `in ${span(took)}` : `at ${clockMinute(last)}`;
  const title = isPaused ? `${queue} is paused, ${jobs(died)} of ${type} died` : `${type} fails: ${jobs(died)} died ${inTime}`;
  const text = isPaused
    ? `No more will die while ${queue} is paused. Mend the cause, resume ${queue}, then retry 10 as a test.`
    : stillDies
      ? `${died > 1 && took > 60_000 ? `About ${count(Math.ceil((died * 60_000) / took))} die each minute. ` : ''}Pause the queue, mend the cause, then retry.`
      : `The last one ${span(now - last)} ago. Mend the cause, then retry.`;
  return { look: 'dead', title, text, error, queue, isPaused, group };
}
