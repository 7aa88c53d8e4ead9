import type { ErrorGroupDto, ListedJobDto, ListedScheduleDto, QueueDto, QueueSettingsDto, StatsDto, UnservedJobsDto } from '@orchd/api';
import { maskText } from '@orchd/api/safe-text';
import { clockMinute, count, duration, fromNow, jobs } from '../components/format.js';
import { waitingSince } from '../components/states.js';
import type { PageData } from '../data/page-data.js';

export interface Problem {
  readonly tone: 'dead' | 'waiting' | 'paused';
  readonly title: string;
  readonly text: string;
  readonly error?: string;
  /** The queue that the user is offered to pause or resume. */
  readonly queue?: string;
  readonly type?: string;
  readonly isPaused?: boolean;
  /** Whether jobs are still dying, so that pausing the queue is the main action. */
  readonly isUrgent?: boolean;
  /** The dead jobs that this is about. */
  readonly group?: ErrorGroupDto;
  /** The view that has more details. */
  readonly shows?: 'waiting' | 'slots' | 'queues' | 'workers' | 'schedules';
}

export interface Facts extends Pick<PageData, 'now' | 'queues' | 'errors' | 'processes' | 'settings' | 'active'> {
  readonly stats: Pick<StatsDto, 'workers' | 'storage' | 'unserved' | 'counts_age_ms'> | null;
  readonly groups?: PageData['groups'];
  readonly overdue: readonly Pick<ListedScheduleDto, 'name' | 'type' | 'next_at'>[];
}

/** A queue is falling behind when a job has waited longer than this. */
export const LATE_MS = 60_000;
/** Counts are only older than this if counting fails. */
const OLD_COUNTS_MS = 30_000;
const MAX_ERRORS = 3;
/** Fewer deaths with one error in an hour suggest bad jobs rather than an outage, so pausing the queue would not help. */
const INCIDENT_DEATHS = 5;

/** Lists the current problems, worst first. Jobs that died more than an hour ago are ignored. */
export function findProblems(facts: Facts): Problem[] {
  const { now, stats, queues, errors, overdue, settings } = facts;
  const { workers = { configured: 0, healthy: 0 }, storage, unserved = [], counts_age_ms: ageMs = 0 } = stats ?? {};
  const found: Problem[] = [];
  if (storage?.writable === false)
    found.push({
      tone: 'dead',
      title: 'orchd is not accepting jobs',
      text: 'Its storage is not writable. See the service logs for the reason.',
    });
  if (stats === null || ageMs > OLD_COUNTS_MS)
    found.push({
      tone: 'waiting',
      title: stats === null ? 'The jobs could not be counted' : `The job counts are ${duration(ageMs)} old`,
      text: 'The storage did not count them in time. Pausing queues and deleting jobs do not depend on the counts.',
    });
  const unclaimed = noProcessClaims(facts);
  found.push(...[unclaimed, missingProcesses(facts)].filter((problem) => problem !== null));
  const fresh = (errors?.errors ?? []).filter(({ last_hour }) => last_hour > 0).toSorted((a, b) => b.last_hour - a.last_hour);
  // The remaining errors appear under "Why jobs died".
  const worst = fresh.slice(0, MAX_ERRORS);
  const incidents = worst.filter(({ last_hour }) => last_hour >= INCIDENT_DEATHS);
  found.push(...incidents.map((group) => dying(group, queues, now)));
  const silent = workers.configured - workers.healthy;
  if (silent > 0) {
    const title = `${silent} of ${workers.configured} workers ${silent === 1 ? 'is' : 'are'} not responding`;
    found.push({
      tone: 'waiting',
      title,
      text: 'Their handlers have stopped sending heartbeats. orchd will replace them.',
      shows: 'workers',
    });
  }
  found.push(...unserved.map(unservedJobs));
  if (overdue.length > 0) found.push(overdueSchedules(overdue, now));
  for (const queue of queues) {
    const hasNoWorkers = settings?.find((one) => one.queue === queue.queue)?.override?.workers === 0;
    const isExplained = unclaimed !== null || unserved.some((one) => one.queue === queue.queue);
    let problem: Problem | null = null;
    if (queue.paused) problem = pausedQueue(queue, now);
    else if (hasNoWorkers) problem = withoutWorkers(queue);
    else if (!isExplained) problem = fallingBehind(queue, now) ?? heldByGroups(queue, facts);
    if (problem) found.push(problem);
  }
  found.push(...(settings ?? []).flatMap((one) => disagreement(one) ?? []));
  found.push(...worst.slice(incidents.length).map((group) => fewDeaths(group, now)));
  return found;
}

function areWaiting(waiting: number): string {
  return `${jobs(waiting)} ${waiting === 1 ? 'is' : 'are'} waiting`;
}

function pausedQueue(counts: QueueDto, now: number): Problem | null {
  const { queue, ready, waiting_for_slot: parked = 0, paused_until: until } = counts;
  if (ready + parked === 0) return null;
  const waited = now - (waitingSince(counts) ?? now);
  const text = `${areWaiting(ready + parked)}${waited > LATE_MS ? `, the oldest for ${duration(waited)}` : ''}.`;
  const resumes = until === undefined ? '' : ` The queue resumes by itself ${fromNow(Math.max(until, now), now)}.`;
  if (counts.rate_limited) {
    return { tone: 'paused', title: `${queue} is rate limited`, text: `A handler reported a rate limit. ${text}${resumes}` };
  }
  return { tone: 'paused', title: `${queue} is paused`, text: text + resumes, queue, isPaused: true };
}

function withoutWorkers({ queue, ready }: QueueDto): Problem | null {
  if (ready === 0) return null;
  const text = `${areWaiting(ready)}. An operator has set its workers to 0, so no job starts until that setting is changed.`;
  return { tone: 'paused', title: `${queue} has no workers`, text, shows: 'queues' };
}

function fallingBehind({ queue, ready, active, oldest_at: oldest, waiting_for_slot: parked }: QueueDto, now: number): Problem | null {
  if (oldest === null || now - oldest <= LATE_MS) return null;
  const sentences = [
    `${areWaiting(ready)}, the oldest for ${duration(now - oldest)}.`,
    parked && `Another ${areWaiting(parked)} for a slot in a group.`,
    active === 0 && 'None is running. Check that a process has their handler and workers for this queue.',
  ];
  return { tone: 'waiting', title: `${queue} is falling behind`, text: sentences.filter(Boolean).join(' '), queue, shows: 'waiting' };
}

const HOLD_ADVICE = {
  rate: 'receives jobs faster than its rate allows',
  rate_limited: 'has been rate limited by another service',
  paused: 'is paused',
} as const;

function heldByGroups(counts: QueueDto, { now, groups }: Facts): Problem | null {
  const { queue, active, waiting_for_slot: parked, oldest_slot_wait_at: oldest } = counts;
  if (!parked || oldest === undefined || now - oldest <= LATE_MS) return null;
  const list = groups?.get(queue);
  const largest = typeof list === 'object' ? list.groups[0] : undefined;
  const waiting = `${areWaiting(parked)} for a slot, the oldest for ${duration(now - oldest)}.`;
  const problem = { tone: 'waiting', title: `Groups in ${queue} are falling behind`, queue, shows: 'slots' } as const;
  if (largest?.hold) {
    const { key, hold } = largest;
    const text = `${waiting} The largest group, ${maskText(key)}, ${HOLD_ADVICE[hold.reason]}, so more workers will not help it.`;
    return hold.reason === 'paused' ? { ...problem, tone: 'paused', title: `A group in ${queue} is paused`, text } : { ...problem, text };
  }
  let advice = 'Their groups are at their limits, rate limited or paused, so more workers will not help.';
  if (largest?.slots === 0) advice = 'The largest group has a free slot. Check that a process has workers for this queue.';
  else if (largest && active === 0)
    advice = 'No job is running. A job that waits for a retry blocks a group with a limit of 1, so run it now or cancel it.';
  return { ...problem, text: `${waiting} ${advice}` };
}

const REASONS: Readonly<Record<UnservedJobsDto['reason'], string>> = {
  no_workers: 'this process has no workers for that queue',
  no_handler: 'this process has no handler for them',
  not_loading: 'their handler module cannot be loaded (see the logs)',
};

function unservedJobs({ queue, type, jobs: ready, has_more: hasMore, oldest_s: ageS, reason }: UnservedJobsDto): Problem {
  const many = `${jobs(ready)}${hasMore ? ' or more' : ''}`;
  const text = `${many} ${ready === 1 ? 'is' : 'are'} waiting in ${queue}, the oldest for ${duration(ageS * 1000)}: ${REASONS[reason]}.`;
  return { tone: 'waiting', title: `This process cannot run ${type}`, text, queue, type, shows: 'waiting' };
}

function overdueSchedules(overdue: Facts['overdue'], now: number): Problem {
  const { name, type, next_at: dueAt } = overdue.toSorted((a, b) => (a.next_at ?? now) - (b.next_at ?? now))[0]!;
  const title = overdue.length === 1 ? `The schedule ${name} is overdue` : `${count(overdue.length)} schedules are overdue`;
  const text = `${name} was due ${duration(now - (dueAt ?? now))} ago. Start a process that has a handler for ${type} and workers for its queue.`;
  return { tone: 'waiting', title, text, type: overdue.every((one) => one.type === type) ? type : undefined, shows: 'schedules' };
}

function fewDeaths(group: ErrorGroupDto, now: number): Problem {
  const { type, last_hour: died, last_at: last, error } = group;
  const text = `${died === 1 ? 'It' : 'The last one'} died ${duration(now - last)} ago.`;
  return { tone: 'dead', title: `${jobs(died)} of type ${type} died in the last hour`, text, error, group };
}

function dying(group: ErrorGroupDto, queues: Facts['queues'], now: number): Problem {
  const { type, queue, last_hour: died, first_at: first, last_at: last, error } = group;
  const counts = queues.find((one) => one.queue === queue);
  // A pause that expires by itself, such as a rate limit, is not a response to the deaths and does not stop them for long.
  const isPaused = counts?.paused === true && counts.paused_until === undefined;
  const isOngoing = now - last < 60_000;
  const took = last - first;
  const inTime = isOngoing && took > 1000 ? `in ${duration(took)}` : `at ${clockMinute(last)}`;
  const title = isPaused
    ? `${queue} is paused after ${jobs(died)} of type ${type} died`
    : `${type} is failing: ${jobs(died)} died ${inTime}`;
  const text = isPaused
    ? `No more jobs will die while ${queue} is paused. Fix the cause, resume ${queue}, then retry 10 as a test.`
    : isOngoing
      ? `${died > 1 && took > 60_000 ? `About ${count(Math.ceil((died * 60_000) / took))} are dying per minute. ` : ''}Pause the queue, fix the cause, then retry.`
      : `The last one died ${duration(now - last)} ago. Fix the cause, then retry.`;
  return { tone: 'dead', title, text, error, queue, isPaused, isUrgent: isOngoing, group };
}

/** A deploy can leave a short gap between the last old process and the first new one. */
const UNCLAIMED_MS = 10_000;

/** Whether a job is stored as running although its process has stopped sending heartbeats. */
export function isStranded({ owner }: Pick<ListedJobDto, 'owner'>, processes: Facts['processes']): boolean {
  return processes?.some(({ id, state }) => id === owner && state === 'missing') ?? false;
}

export function processCount(value: number): string {
  return `${count(value)} ${value === 1 ? 'process' : 'processes'}`;
}

/** Describes the jobs that missing processes hold, such as `4 in missing processes`. It is null if there are none. */
export function strandedNote(active: readonly ListedJobDto[], processes: Facts['processes']): string | null {
  const stranded = active.filter((job) => isStranded(job, processes));
  if (stranded.length === 0) return null;
  return `${count(stranded.length)} in ${new Set(stranded.map(({ owner }) => owner)).size === 1 ? 'a missing process' : 'missing processes'}`;
}

function missingProcesses({ now, processes, active }: Facts): Problem | null {
  const missing = processes?.filter(({ state }) => state === 'missing') ?? [];
  const [first] = missing;
  if (first === undefined) return null;
  const isOne = missing.length === 1;
  const silentMs = now - Math.max(...missing.map((process) => process.last_heartbeat_at));
  const held = active.filter((job) => isStranded(job, processes)).length;
  const sentences = [
    `${isOne ? 'It has' : 'They have'} sent no heartbeat for ${duration(silentMs)}, so ${isOne ? 'it' : 'each'} was killed, is frozen or cannot reach the storage.`,
    held > 0 &&
      `${isOne ? 'It still holds' : 'They still hold'} ${jobs(held)}, which another process will run once the ${held === 1 ? 'lease has' : 'leases have'} expired.`,
    `Restart ${isOne ? 'it' : 'them'}, or dismiss a process that has been replaced.`,
  ];
  const title = isOne ? `The process ${first.id} is missing` : `${processCount(missing.length)} are missing`;
  return { tone: 'dead', title, text: sentences.filter(Boolean).join(' '), shows: 'workers' };
}

/** Version 0.2.0 sends no heartbeats, so a running job with an unlisted owner suggests that such a process is at work. */
function noProcessClaims({ now, processes, active, queues }: Facts): Problem | null {
  if (processes === null || processes.some(({ state }) => state === 'alive')) return null;
  if (active.some(({ owner }) => !processes.some(({ id }) => id === owner))) return null;
  const waiting = queues.filter(({ paused, ready }) => !paused && ready > 0);
  const waitedMs = now - Math.min(now, ...waiting.map(({ oldest_at: at }) => at ?? now));
  if (waitedMs <= UNCLAIMED_MS) return null;
  const total = waiting.reduce((sum, { ready }) => sum + ready, 0);
  const advice = processes.some(({ stopped, state }) => stopped && state !== 'missing')
    ? 'Resume a stopped process.'
    : 'Start a process with workers.';
  return {
    tone: 'dead',
    title: `${jobs(total)} ${total === 1 ? 'is' : 'are'} waiting, and no listed process is claiming jobs`,
    text: `The oldest has waited for ${duration(waitedMs)}. ${advice} Processes of version 0.2.0 and earlier are not listed.`,
    shows: 'workers',
  };
}

export function disagreement({ queue, disagreements }: QueueSettingsDto): Problem | null {
  if (disagreements.length === 0) return null;
  const limits = disagreements.map((limit) => (limit === 'rate' ? 'the rate limit' : 'the limit on running jobs')).join(' and ');
  const text = 'Each process enforces its own value, so none holds for all of them. Deploy the same value everywhere, or override it.';
  return { tone: 'waiting', title: `Processes disagree about ${limits} of ${queue}`, text, shows: 'queues' };
}
