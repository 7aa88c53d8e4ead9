import path from 'node:path';
import { OrchdError, type StorageAdapter } from '../contract/index.js';
import type { ResolvedStorageSettings } from '../settings/storage.settings.js';

/** A marked server adds this to its format version, so that the check of the format also detects the marker. */
export const MIGRATED_VERSIONS = 1000;

/** Records where the jobs of a storage were moved, or are being moved. */
export interface MigratedMarker {
  /** Identifies the target in a readable form, without its password. */
  readonly to: string;
  /** By the clock of the marked storage. */
  readonly begunAt: string;
  /** Null until all jobs have been moved. */
  readonly finishedAt: string | null;
}

/** A data directory, a Redis prefix or a PostgreSQL schema. Unlike opening a storage, reading its site creates nothing. */
export interface StorageSite {
  /** Rejects with `invalid_argument` if orchd has never stored anything here. */
  marker(): Promise<MigratedMarker | null>;
  /** Sets or removes the marker. Resolves with false if the stored one is not the expected one. */
  mark(marker: MigratedMarker | null, expected: MigratedMarker | null): Promise<boolean>;
  /** Counts the unfinished jobs and the stored schedules. Resolves with null if that would take too much memory. */
  countWork(): Promise<[jobs: number, schedules: number] | null>;
  /** Lists the connections of other orchd processes, if the server shows them. */
  clients(): Promise<string[]>;
  /** Returns an unopened adapter that ignores the marker. */
  source(): StorageAdapter;
}

/** An unreadable marker still counts, and gets a placeholder in `to`. */
export function parseMarker(text: string): MigratedMarker {
  try {
    const { to, begunAt, finishedAt } = JSON.parse(text) as Partial<MigratedMarker>;
    if (typeof to === 'string' && typeof begunAt === 'string') return { to, begunAt, finishedAt: finishedAt ?? null };
  } catch {
    // The placeholder below reports the problem.
  }
  return { to: 'an unknown target', begunAt: 'an unknown time', finishedAt: null };
}

/** Creates the error with which a marked storage fails to open. */
export function migratedError(subject: string, { to, begunAt, finishedAt }: MigratedMarker): OrchdError {
  const explanation =
    finishedAt === null
      ? `a migration to ${to} started at ${begunAt} and has not finished, so its jobs could run in both storages. ` +
        'Run the same orchd migrate command again, or abandon the move by running it with --unmark instead of --to'
      : `its jobs were moved to ${to} at ${finishedAt}. It has only outdated copies, so jobs that have since finished or been cancelled ` +
        `would run again. Use that storage, or move the jobs back to an empty location: orchd migrate ${flagsOf('from', to)} --to TARGET`;
  return new OrchdError('storage_migrated', `${subject} is marked MIGRATED: ${explanation}`);
}

/** Converts the description of a storage, as in {@link MigratedMarker.to}, to arguments of `orchd migrate`. */
export function flagsOf(side: 'from' | 'to', description: string): string {
  const [, location = description, kind, name] = /^(\S+) \((prefix|schema) ([\w.-]+)\)$/.exec(description) ?? [];
  const flag = `--${side === 'from' ? 'from-' : ''}${kind === 'prefix' ? 'redis-prefix' : 'postgres-schema'}`;
  return `--${side} ${shellWord(location)}${kind === undefined ? '' : ` ${flag} ${name}`}`;
}

/** Quotes an argument of an advised command, if a shell would split or expand it. */
export function shellWord(text: string): string {
  return /^[\w:/.,+-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** Markers store the result and compare it, so it must stay the same across versions. */
export function describeStorage({ storage, dataDir, redisUrl, redisPrefix, postgresUrl, postgresSchema }: ResolvedStorageSettings): string {
  if (storage === 'redis') return `${withoutPassword(redisUrl)} (prefix ${redisPrefix})`;
  if (storage === 'postgres') return withoutPassword(postgresUrl) + (postgresSchema === 'orchd' ? '' : ` (schema ${postgresSchema})`);
  return `${storage}:${path.resolve(dataDir)}`;
}

function withoutPassword(url: string): string {
  return url.replace(/^([a-z+]+:\/\/)[^/]*@/i, '$1').replace(/([?&]\w*password=)[^&]*/gi, '$1***');
}
