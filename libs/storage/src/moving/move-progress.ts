// A target records which jobs it has received. A repeated move skips them, so that a job that has run and been deleted does not come back.
import type { MovedJob, SharedRecord, StorageAdapter } from '../contract/index.js';
import { batches } from './server-export.js';

/** The records in which migrations note their progress. */
export const MIGRATION_RECORDS = 'migration';
const CONCURRENT_WRITES = 250;

/** The result of the last pass over all jobs of the source. */
export interface MoveProgress {
  /** The jobs that were created up to this timestamp have been moved, except for the conflicts. */
  readonly until: string;
  readonly conflicts: ReadonlySet<string>;
}

/** The record that is named `begunAt` marks a finished move. These records describe an unfinished one. */
const partialName = (begunAt: string): string => `partial ${begunAt}`;
const conflictName = (begunAt: string, id: string): string => `conflict ${begunAt} ${id}`;

export function isPending({ id, createdAt }: MovedJob, progress: MoveProgress | null): boolean {
  return progress === null || createdAt > Date.parse(progress.until) || progress.conflicts.has(id);
}

/** Resolves with null if no pass of the move that started at `begunAt` has been completed. */
export async function readProgress(target: StorageAdapter, begunAt: string): Promise<MoveProgress | null> {
  const [finished = '', partial = ''] = await Promise.all([readRecord(target, begunAt), readRecord(target, partialName(begunAt))]);
  const conflicts = new Set<string>();
  if (finished >= partial) return finished === '' ? null : { until: finished, conflicts };
  const list = (after?: string): Promise<SharedRecord[]> =>
    target.listRecords(MIGRATION_RECORDS, { prefix: conflictName(begunAt, ''), after });
  for (let page = await list(); page.length > 0; page = await list(page.at(-1)!.name)) for (const { text } of page) conflicts.add(text);
  return { until: partial, conflicts };
}

/** The timestamp is written after the conflicts, so that an interruption cannot hide one of them. */
export async function writeProgress(
  target: StorageAdapter,
  begunAt: string,
  { until, conflicts }: MoveProgress,
  earlier: MoveProgress | null,
): Promise<void> {
  const write = (name: string, text: string | null): Promise<boolean> =>
    target.changeRecord({ kind: MIGRATION_RECORDS, name, text, durable: true });
  for await (const ids of batches(new Set([...(earlier?.conflicts ?? []), ...conflicts]), CONCURRENT_WRITES))
    await Promise.all(ids.map((id) => write(conflictName(begunAt, id), conflicts.has(id) ? id : null)));
  await write(conflicts.size === 0 ? begunAt : partialName(begunAt), until);
}

export async function readRecord(storage: StorageAdapter, name: string): Promise<string | undefined> {
  return (await storage.listRecords(MIGRATION_RECORDS, { prefix: name }))[0]?.text;
}
