import type { TimelineEntryDto } from '../jobs/timeline.dto.js';

/** The bar of an entry. `from` and `to` are fractions of the timeline's width. */
export interface TimelineSpan {
  readonly from: number;
  readonly to: number;
  readonly ms: number;
}

const MIN_SHORTENED_MS = 5000;

/** Places the bars of a timeline. Time passes evenly, except that a long wait is shortened so that the steps around it stay visible. */
export function timelineScale(
  entries: readonly TimelineEntryDto[],
  now: number,
): { isShortened: boolean; spanOf: (entry: TimelineEntryDto) => TimelineSpan | null } {
  const timesOf = ({ status, started_at: start, finished_at: end }: TimelineEntryDto): number[] => {
    if (start === null) return end === null ? [] : [end, end];
    return [start, end ?? (status === 'running' || status === 'waiting' ? Math.max(start, now) : start)];
  };
  const steps = entries.filter(({ kind }) => kind === 'step').map(timesOf);
  const longestMs = Math.max(MIN_SHORTENED_MS, ...steps.map(([start = 0, end = 0]) => 2 * (end - start)));
  const times = [...new Set(entries.flatMap(timesOf))].sort((a, b) => a - b);
  const offsets = new Map<number, number>();
  let width = 0;
  for (const [i, time] of times.entries()) {
    width += Math.min(time - (times[i - 1] ?? time), longestMs);
    offsets.set(time, width);
  }
  const fraction = (time: number): number => offsets.get(time)! / (width || 1);
  return {
    isShortened: width < times.at(-1)! - times[0]!,
    spanOf(entry) {
      const [start, end = 0] = timesOf(entry);
      return start === undefined ? null : { from: fraction(start), to: fraction(end), ms: end - start };
    },
  };
}
