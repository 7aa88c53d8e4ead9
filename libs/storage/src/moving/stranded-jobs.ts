// Warns at startup if a change of the storage setting has left jobs behind, or brings outdated ones back.
import { environmentName, environmentText } from '../settings/environment.js';
import type { ResolvedStorageSettings, StorageSettings } from '../settings/storage.settings.js';
import { describeStorage, flagsOf, migratedError, type StorageSite } from './storage-site.js';

const KINDS = ['wal', 'redis', 'postgres'] as const;
/** A process that exits right after its start gives the check this long, in total. */
const MIN_CHECK_MS = 1000;

type Locate = (settings: ResolvedStorageSettings, signal: AbortSignal) => Promise<StorageSite>;

/**
 * Checks the storages that are configured but not selected, in the background. An absent or unreadable one is normal, and is ignored. Returns a
 * function that stops the check.
 */
export function warnAboutStrandedJobs(given: StorageSettings, selected: ResolvedStorageSettings, locate: Locate): () => Promise<void> {
  const stop = new AbortController();
  const startedMs = performance.now();
  const checks = KINDS.map(async (storage) => {
    if (storage === selected.storage ? !(storage === 'wal' && given.force) : !isConfigured(storage, given)) return;
    // The login of one server must not be sent to another.
    const other = { ...selected, storage, credentials: undefined };
    const message = await problemOf(await locate(other, stop.signal), describeStorage(other), describeStorage(selected));
    if (message !== null) given.warn?.(message, {});
  });
  const finished = Promise.allSettled(checks);
  return async () => {
    const timer = setTimeout(() => stop.abort(), Math.max(0, startedMs + MIN_CHECK_MS - performance.now()));
    await finished;
    clearTimeout(timer);
  };
}

/** The default directory counts, but orchd never connects to the default address of a server that nobody has asked for. */
function isConfigured(storage: (typeof KINDS)[number], given: StorageSettings): boolean {
  if (storage === 'wal') return true;
  const variable = environmentName(`${storage}-url`);
  return Boolean(given[`${storage}Url`] ?? [variable, `${variable}_FILE`].some((name) => environmentText(process.env, name)));
}

async function problemOf(site: StorageSite, other: string, selected: string): Promise<string | null> {
  const marker = await site.marker();
  if (other === selected) return marker && `${migratedError(other, marker).message}. It was opened anyway, because force is set`;
  if (marker?.finishedAt) return null;
  if (marker)
    return `the move from ${other} to ${marker.to} has not finished, so some jobs will not run. Run the same orchd migrate command again`;
  const work = await site.countWork();
  if (work?.every((count) => count === 0)) return null;
  const found =
    work === null ? 'is too large to check, and may have unfinished jobs' : `has ${work[0]} unfinished jobs and ${work[1]} schedules`;
  const command = `orchd migrate ${flagsOf('from', other)} ${flagsOf('to', selected)}`;
  return `${other} ${found}. They will not run here, because the storage is ${selected}. To move them, stop the application, add any user and password to the URL, and run: ${command}`;
}
