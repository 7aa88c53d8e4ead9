// The times of a step are stored in the note of its saved value, so they need no write of their own.

/** When a step or a wait happened. Timestamps are in epoch milliseconds, by the storage's clock. */
export interface StepNote {
  /** When the delivery that started the step was claimed. */
  readonly claimedAt: number;
  /** How long the job had been due by then. */
  readonly queuedMs: number;
  readonly attempt: number;
  /** Orders the steps that start in the same millisecond. */
  readonly order: number;
  readonly startedAt: number;
  readonly savedAt: number;
  /** Only the outcomes of steps have a place. Versions before 0.5.0 stored none. */
  readonly place?: StepPlace | undefined;
  /** Why a step was stopped, if it did not fail by itself. */
  readonly stoppedBy?: StepStop | undefined;
}

const STOPS = ['shutdown', 'cancellation'] as const;
export type StepStop = (typeof STOPS)[number];

export interface StepPlace {
  /** The outcomes of a job's steps reach its handler in this order, which starts at 1. */
  readonly turn: number;
  /** Whether the step ran inside another step. */
  readonly isNested: boolean;
}

const RADIX = 36;
const NOTE = /^[0-9a-z]{1,10}( [0-9a-z]{1,10}){5}/;

/** Writes six numbers in base 36, two for the place and one for `stoppedBy`. A later version can append more. */
export function noteText({ claimedAt, queuedMs, attempt, order, startedAt, savedAt, place, stoppedBy }: StepNote): string {
  const numbers = [claimedAt, queuedMs, attempt, order, startedAt - claimedAt, savedAt - startedAt];
  if (place) numbers.push(place.turn, Number(place.isNested));
  else if (stoppedBy) numbers.push(0, 0, STOPS.indexOf(stoppedBy));
  return numbers.map((number) => Math.max(0, Math.floor(number)).toString(RADIX)).join(' ');
}

/** Returns undefined for a value that was saved without times. */
export function readNote(text: string | undefined): StepNote | undefined {
  if (text === undefined || !NOTE.test(text)) return undefined;
  const [claimedAt = 0, queuedMs = 0, attempt = 0, order = 0, offset = 0, ms = 0, turn, nested, stop = -1] = text
    .split(' ')
    .map((part) => parseInt(part, RADIX));
  const place = turn ? { turn, isNested: nested === 1 } : undefined;
  return {
    claimedAt,
    queuedMs,
    attempt,
    order,
    startedAt: claimedAt + offset,
    savedAt: claimedAt + offset + ms,
    place,
    stoppedBy: STOPS[stop],
  };
}
