import type { Log } from '../logging/log.js';
import type { BulkReport } from './bulk-types.js';

/** Each key is a field of `BulkReport` that counts jobs whose change the caller may not have intended. */
const MESSAGES = {
  parentMovedOn: (jobs: string) =>
    `A bulk retry included ${jobs} whose parent has moved on. The parent may already have handled the failure, for example with a refund. ` +
    'A dry run of queue.bulk counts such jobs in parentMovedOn',
};

export type BulkWarning = keyof typeof MESSAGES;
export type WarningCounts = Pick<BulkReport, BulkWarning>;

export function logWarnings(log: Pick<Log, 'warn'>, counts: WarningCounts): void {
  for (const [warning, message] of Object.entries(MESSAGES)) {
    const count = counts[warning as BulkWarning];
    if (count) log.warn(message(count === 1 ? '1 job' : `${count} jobs`));
  }
}
