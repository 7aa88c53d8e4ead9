// What orchd stores with a job for its own use. FORMAT.md describes it. Threads and processes load this file, so it must import very little.
import { hash } from 'node:crypto';
import type { JobRecord, JobState } from '@orchd/storage/core';
import type { CLEAN_UP_VALUE, RETRIED_VALUE } from '@orchd/storage/internal';
import { stringify } from '../../job/json-text.js';

/** The names of the reserved saved values. The storage acts on the last two. `redact` skips them all, so they must hold no user data. */
export const RESERVED = {
  started: 'orchd:started',
  remove: 'orchd:remove',
  forgot: 'orchd:forgot',
  refusals: 'orchd:refusals',
  invalid: 'orchd:invalid',
  version: 'orchd:version',
  failure: 'orchd:failure',
  busy: 'orchd:busy',
  snoozes: 'orchd:snoozes',
  retried: 'orchd:retried' satisfies typeof RETRIED_VALUE,
  cleanUp: 'orchd:cleanup' satisfies typeof CLEAN_UP_VALUE,
} as const;

/** The prefixes of the reserved values that belong to a `ctx.children` call or to a run. `redact` skips these too. */
export const RESERVED_PREFIXES = {
  enqueued: 'orchd:enqueued:',
  seen: 'orchd:seen:',
  actedOn: 'orchd:acted-on:',
  stopped: 'orchd:stopped:',
} as const;

/** The kind of shared record that each process with workers keeps alive. */
export const PROCESS_RECORDS = 'process';

/** The key of a step never starts like this. */
export function isReserved(name: string): boolean {
  return name.startsWith('orchd:');
}

/** What a saved value records about the delivery that wrote it. */
export type DeliveryStamp = Partial<Pick<JobRecord, 'epoch' | 'starts' | 'releases'>> & { readonly failedAt?: number };

/**
 * Whether an operator has retried the job between that delivery and this one (W4). Versions before 0.6.0 stored no mark, but every
 * retry resets the counters, which shows until they have caught up.
 *
 * @param mark the text of `RESERVED.retried`
 */
export function wasRetriedSince(
  then: DeliveryStamp,
  job: Pick<JobRecord, 'epoch' | 'starts' | 'releases'>,
  mark: string | undefined,
): boolean {
  if (then.epoch === job.epoch) return false;
  const [epoch = -1, at = -1] = mark?.split(' ').map(Number) ?? [];
  const isMarked = then.epoch === undefined ? at >= (then.failedAt ?? Infinity) : epoch >= then.epoch;
  return isMarked || job.starts <= (then.starts ?? -1) || job.releases <= (then.releases ?? -1);
}

/** Consecutive deliveries with an invalid payload, and the last of them. */
export const invalidStreak = {
  text: (count: number, { starts, epoch }: Pick<JobRecord, 'starts' | 'epoch'>): string => `${count} ${starts} ${epoch}`,
  read(text = ''): DeliveryStamp & { count: number } {
    const [count = 0, starts, epoch] = text.split(' ').map(Number);
    return { count, starts, epoch };
  },
};

/** Consecutive deliveries that were rate limited, and a digest of the job's progress at the last of them. */
export const refusalStreak = {
  text: (count: number, { releases }: Pick<JobRecord, 'releases'>, digest: string): string => `${count} ${releases} ${digest}`,
  read(text = ''): DeliveryStamp & { count: number; digest?: string } {
    const [count, releases = 0, digest] = text.split(' ');
    return { count: Number(count), releases: Number(releases), digest };
  },
};

/** Consecutive deliveries that have only replayed a failure and snoozed, and the last of them. */
export const snoozeStreak = {
  text: (count: number, { starts }: Pick<JobRecord, 'starts'>): string => `${count} ${starts}`,
  /** How many such deliveries directly precede this one. */
  before(text: string | undefined, job: Pick<JobRecord, 'starts'>): number {
    const [count = 0, starts] = text?.split(' ').map(Number) ?? [];
    return starts === job.starts - 1 ? count : 0;
  },
};

/** After how many outcomes the handler was last busy outside of steps, how long it gets for that, and when that was found. */
type BusyMark = Record<'outcomes' | 'ms' | 'at', number>;

export const busyMark = {
  text: ({ outcomes, ms, at }: BusyMark): string => `${outcomes} ${ms} ${at}`,
  read(text: string | undefined): BusyMark | undefined {
    const [outcomes, ms = 0, at = 0] = text?.split(' ').map(Number) ?? [];
    return outcomes === undefined ? undefined : { outcomes, ms, at };
  },
};

function callDigest(call: string | null): string {
  return hash('sha256', stringify(call), 'hex').slice(0, 16);
}

/** The name of the value which records that a `ctx.children` call has enqueued all of its requests. */
export function enqueuedKey(call: string): string {
  return `${RESERVED_PREFIXES.enqueued}${callDigest(call)}`;
}

interface SeenChild {
  readonly state: JobState;
  readonly error: string | null;
}

/** The outcome of a child that was not done when the handler read it. The name is the prefix of that reading, followed by the child's id. */
export const seenChild = {
  prefix: (call: string | null, reading: number, inCleanUp: boolean): string =>
    `${RESERVED_PREFIXES.seen}${callDigest(call)}:${inCleanUp ? 'c' : ''}${reading}:`,
  text: ({ state, error }: SeenChild): string => (error === null ? state : `${state} ${error}`),
  read(text: string): SeenChild {
    const [state] = text.split(' ', 1) as [JobState];
    return { state, error: text === state ? null : text.slice(state.length + 1) };
  },
};

/** The metadata entry that marks a job of `enqueueAndWait`. */
export const AWAITED_ENTRY = 'orchd:awaited';

/**
 * The metadata entry with the timestamp of a request that may replace a payload. It reaches the holder of the key together with that
 * payload. `orchd.enqueue` on PostgreSQL stores it too.
 */
export const REQUESTED_ENTRY = 'orchd:requested';

interface AwaitedMark {
  /** The states in which the job is to be removed. */
  readonly removedWhen: readonly string[];
  /** It is absent on a shared storage without shared records, and in the marks that version 0.4.0 stored. */
  readonly waiter?: { readonly token: string; readonly keepMs: number };
}

export const awaitedMark = {
  text: ({ removedWhen, waiter }: AwaitedMark): string =>
    removedWhen.join() + (waiter ? ` ${waiter.token} ${Math.ceil(waiter.keepMs / 1000)}` : ''),
  of({ meta }: Pick<JobRecord, 'meta'>): AwaitedMark | undefined {
    const text = meta?.[AWAITED_ENTRY];
    if (text === undefined) return undefined;
    const [states, token, seconds] = text.split(' ');
    return {
      removedWhen: states ? states.split(',') : [],
      waiter: token === undefined ? undefined : { token, keepMs: Number(seconds) * 1000 || 0 },
    };
  },
};

/** The text of `RESERVED.cleanUp` if the job is in a group, and its clean-up starts by cancelling its descendants. */
export const STOPS_DESCENDANTS = 'descendants';
