import type { Cause } from '@orchd/queue/internal';
import { MAX_VALUES, toBlank } from '../display/blanks.js';
import { MASK, maskText } from '../display/masking.js';
import { maskMessage } from '../display/message-masking.js';
import type { BlankDto } from './stats.dto.js';

/** A value, and the first job that has it. */
interface Tally {
  readonly cause: Cause;
  jobs: number;
}

/**
 * Counts the values of each blank in errors that have the same cause.
 *
 * @param minValues leaves out the values of a blank that has fewer, which saves masking them
 */
export function blanksOf(same: readonly Cause[], minValues = 1): BlankDto[] {
  const masked = new Map<Cause, string>();
  const maskOnce = (cause: Cause): string => masked.getOrInsertComputed(cause, maskLines);
  return (['firstLine', 'reason'] as const).flatMap((line) => {
    const blanks: BlankDto[] = [];
    for (let index = 1; index < (same[0]?.[line]?.length ?? 0); index += 2) {
      const tallies = tally(same, (cause) => cause[line]?.[index]);
      const values = (tallies.size < minValues ? [] : [...tallies]).map(([value, { cause, jobs }]) => ({
        text: maskInContext(value, cause[line]![index - 1]!, maskOnce(cause)),
        jobs,
      }));
      blanks.push(toBlank(values));
    }
    return blanks;
  });
}

/** Returns an empty map if there are too many values, or if a shortened message lacks the blank. */
function tally(same: readonly Cause[], valueOf: (cause: Cause) => string | undefined): Map<string, Tally> {
  const tallies = new Map<string, Tally>();
  for (const cause of same) {
    const value = valueOf(cause);
    if (value === undefined) return new Map();
    tallies.getOrInsert(value, { cause, jobs: 0 }).jobs++;
    if (tallies.size > MAX_VALUES) return new Map();
  }
  return tallies;
}

function maskLines({ firstLine, reason = [] }: Cause): string {
  return maskMessage(`${firstLine.join('')}\n${reason.join('')}`);
}

/**
 * Often only the wording shows that a value is a credential, as in `password=a1`. A value is therefore hidden unless a reader sees it after
 * the same word in the whole message. The paths of URLs stay, because they are removed from every response to a reader.
 */
function maskInContext(value: string, wording: string, maskedLines: string): string {
  const lastWord = wording.slice(wording.trimEnd().lastIndexOf(' ') + 1);
  return maskedLines.includes(lastWord + maskMessage(value)) ? maskText(value) : MASK;
}
