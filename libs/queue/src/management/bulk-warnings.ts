import type { Log } from '../logging/log.js';
import type { BulkAction, BulkReport } from './bulk-types.js';

const MAX_LISTED_RUNS = 20;
/** Deleting a run needs no warning, because a worker enqueues it again. */
const EFFECTS_ON_RUNS: Partial<Record<BulkAction, string>> = {
  cancel: 'are skipped',
  run: 'start now instead of at their scheduled time',
};

/** The fields of `BulkReport` that report jobs whose change the caller may not have intended. */
export type BulkWarning = 'parentMovedOn' | 'scheduledRuns';
export type BulkWarnings = { -readonly [Field in BulkWarning]?: BulkReport[Field] };

export function addWarning(total: BulkWarnings, warning: BulkWarning, id: string): void {
  if (warning === 'parentMovedOn') total.parentMovedOn = (total.parentMovedOn ?? 0) + 1;
  // The list is replaced, because earlier progress reports still refer to it.
  else total.scheduledRuns = [...(total.scheduledRuns ?? []), id].slice(0, MAX_LISTED_RUNS);
}

export function logWarnings(log: Pick<Log, 'warn'>, action: BulkAction, { parentMovedOn, scheduledRuns }: BulkWarnings): void {
  if (parentMovedOn) {
    log.warn(
      `A bulk retry included ${parentMovedOn === 1 ? '1 job' : `${parentMovedOn} jobs`} whose parent has moved on. ` +
        'The parent may already have handled the failure, for example with a refund. A dry run of queue.bulk counts such jobs in parentMovedOn',
    );
  }
  const effect = EFFECTS_ON_RUNS[action];
  if (scheduledRuns && effect) {
    const ids = `${scheduledRuns.join(', ')}${scheduledRuns.length === MAX_LISTED_RUNS ? ' and possibly more' : ''}`;
    log.warn(
      `A bulk ${action} included runs of declared schedules, which ${effect}: ${ids}. The option keepScheduled leaves such runs unchanged`,
    );
  }
}
