/*
 * Moves all jobs, stored schedules and queue settings from a write-ahead log to another storage, while no orchd process is using the log. This is a
 * separate entry point, because `index.ts` loads Nest.
 */
import path from 'node:path';
import { readMarker, writeMarker } from './adapters/wal/log/disk/migrated-marker.js';
import { nodeFileSystem } from './adapters/wal/log/disk/node-file-system.js';
import { assertApart, assertHoldsLog } from './adapters/wal/wal-tools.js';
import {
  checkJobSupported,
  fitsSavedValue,
  hasCode,
  InvalidArgumentError,
  isExtendedSchedule,
  isJobExporter,
  isJobImporter,
  LIMITS,
  OrchdError,
  requireCapability,
  systemClock,
  type Durability,
} from './contract/index.js';
import type { JobExport, JobImporter, MovedJob, ScheduleChange, StorageAdapter, StorageCapabilities } from './contract/index.js';
import { createStorage, migratePostgres, postgresMigrationScript } from './storage.factory.js';
import { resolveStorageSettings, type PlaceSettings, type ResolvedStorageSettings } from './settings/storage.settings.js';

export { migratePostgres, OrchdError, postgresMigrationScript };
export type { PlaceSettings };

export interface Migration {
  /** The data directory whose jobs are moved. It must not be in use. */
  readonly from: string;
  /** The target (`wal`, `redis` or `postgres`) and its settings. A Redis or PostgreSQL target may be in use during the migration. */
  readonly to: PlaceSettings;
  /** Moves the jobs even if the directory is marked as migrated to a different target. */
  readonly force?: boolean;
  /** Called after every step with the number of jobs processed so far. */
  readonly onProgress?: (done: number, total: number) => void;
  readonly warn?: (message: string, details: object) => void;
}

export interface MigrationReport {
  /** A readable description of the target, without its password. */
  readonly to: string;
  /** The durability class that the target declares. */
  readonly durability: Durability;
  readonly total: number;
  /** How many jobs this run moved. */
  readonly imported: number;
  /** How many jobs an earlier run had moved. They are left unchanged. */
  readonly present: number;
  /** The ids of jobs that could not be moved, because other jobs in the target have the same id or key. */
  readonly taken: readonly string[];
}

/** Opening Redis or PostgreSQL would wait indefinitely for an unreachable server, which does not suit an interactive command. */
const CONNECT_TIMEOUT_MS = 5000;
/** One call moves little enough that it does not delay the target's other clients. */
const STEP_JOBS = 250;
const STEP_CHARACTERS = 1024 * 1024;
/** Other shared records describe processes and their history, which mean nothing in the target. */
const MOVED_RECORDS = { 'queue-settings': 'settings', 'queue-retention': 'retention limits' };

/**
 * Resolves when every job that could be moved is durable in the target. Active jobs are requeued first, as on every start (R6). The
 * directory keeps its jobs, but is marked MIGRATED before the first one is moved, so that orchd does not start on it. Running the migration
 * again moves only what is missing.
 *
 * Rejects with the errors of `open` and `enqueue`, and with `storage_migrated` if the jobs were moved to a different target. If the
 * target lacks a feature that a job uses, it rejects with `invalid_argument` before anything is moved or marked.
 */
export async function migrate({ from, to, force = false, onProgress = () => undefined, warn }: Migration): Promise<MigrationReport> {
  const settings = resolveStorageSettings(to);
  await assertHoldsLog(from);
  if (settings.storage === 'wal') await assertApart(from, settings.dataDir);
  const hooks = warn === undefined ? {} : { warn };
  const source = await createStorage({ storage: 'wal', dataDir: from, shareDataDir: false, lockWaitMs: 0, force: true, ...hooks });
  const target = await createStorage({ ...to, shareDataDir: false, lockWaitMs: 0, ...hooks });
  if (!isJobExporter(source) || !isJobImporter(target) || !target.capabilities.persistent)
    throw new InvalidArgumentError('to', `jobs cannot be moved to ${settings.storage}`);
  const place = describeTarget(settings);
  try {
    await source.open();
    const marked = await readMarker(nodeFileSystem, from);
    if (marked !== null && marked.to !== place && !force)
      throw new OrchdError(
        'storage_migrated',
        `the jobs of ${from} were already moved to ${marked.to}; use --force to also move them to ${place}`,
      );
    // A write-ahead log gets as long as its replay needs.
    await (settings.storage === 'wal' ? target.open() : openWithTimeout(target));
    assertSupported(source.exportJobs(), target.capabilities);
    const begunAt = timestamp();
    const exported = source.exportJobs();
    const schedules = await schedulesFor(target, source, exported);
    const held = new PausedQueues(exported.pausedQueues, target);
    // Pause first, so that the target's workers never run jobs that were paused in the source.
    if (marked?.to !== place) await held.pauseAll();
    // A finished migration stays marked as finished while it is checked again.
    const ended = marked?.to === place && marked.finishedAt !== null;
    if (!ended) await writeMarker(nodeFileSystem, from, { to: place, begunAt, finishedAt: null });
    // The target's workers must know the limits of a queue and the holds of a group before the jobs arrive.
    if (!ended) await copySettings(source, target, warn);
    if (!ended) await copyGroupHolds(exported, target);
    const report = await copy(exported, target, held, onProgress);
    // After a finished migration, a schedule that was since deleted from the target must stay deleted.
    if (!ended) await copySchedules(schedules, target, warn);
    if (!ended && report.taken.length === 0) await writeMarker(nodeFileSystem, from, { to: place, begunAt, finishedAt: timestamp() });
    return { to: place, durability: target.capabilities.durability, ...report };
  } finally {
    await target.close();
    await source.close();
  }
}

/** Throws `invalid_argument` for the first field that the target would lose. */
function assertSupported({ jobs, groupHolds = [] }: JobExport, capabilities: StorageCapabilities): void {
  for (const job of jobs) {
    checkJobSupported(capabilities, { ...job, forChildren: job.waitsFor === 'children' });
    if (job.emptied) requireCapability(capabilities, 'retention', 'emptied');
    if (job.cleanUp !== undefined) requireCapability(capabilities, 'cleanUps', 'cleanUp');
    if (job.signals !== undefined || job.waitsFor === 'signal') requireCapability(capabilities, 'signals', 'signals');
    for (const { state, text, note } of job.saved ?? []) {
      const feature = state === null ? 'steps' : 'children';
      requireCapability(capabilities, feature, feature);
      if (!fitsSavedValue(text ?? '')) requireCapability(capabilities, 'largeSaves', feature);
      if (note !== undefined) requireCapability(capabilities, 'savedNotes', 'note');
    }
  }
  if (groupHolds.length > 0) requireCapability(capabilities, 'groupHolds', 'groupHolds');
}

/** The queues that are paused in the source. A queue that was resumed in the target is paused again only if more of its jobs arrive. */
class PausedQueues {
  constructor(
    private readonly queues: readonly string[],
    private readonly target: StorageAdapter,
  ) {}

  async pauseAll(): Promise<void> {
    const paused = await this.#pausedInTarget();
    if (new Set([...paused, ...this.queues]).size > LIMITS.pausedQueues) {
      const problem = `has ${paused.size} paused queues and the source has ${this.queues.length}, but the limit is ${LIMITS.pausedQueues}: resume some first`;
      throw new InvalidArgumentError('to', problem);
    }
    for (const queue of this.queues) await this.target.pause(queue);
  }

  /** Pauses the queues in which these jobs will wait. Resolves with the queues that were not already paused. */
  async pauseFor(jobs: readonly MovedJob[]): Promise<readonly string[]> {
    const coming = queuesWithWaitingJobs(jobs);
    const held = this.queues.filter((queue) => coming.has(queue));
    if (held.length === 0) return [];
    const paused = await this.#pausedInTarget();
    const added = held.filter((queue) => !paused.has(queue));
    for (const queue of added) await this.target.pause(queue);
    return added;
  }

  /** Resumes the queues that `pauseFor` added if none of their jobs was imported after all. */
  async resumeUnneeded(added: readonly string[], imported: readonly MovedJob[]): Promise<void> {
    const needed = queuesWithWaitingJobs(imported);
    for (const queue of added) if (!needed.has(queue)) await this.target.resume(queue);
  }

  async #pausedInTarget(): Promise<ReadonlySet<string>> {
    return new Set((await this.target.queues()).flatMap(({ queue, paused }) => (paused ? [queue] : [])));
  }
}

function queuesWithWaitingJobs(jobs: readonly MovedJob[]): ReadonlySet<string> {
  return new Set(jobs.flatMap(({ queue, state }) => (state === 'ready' || state === 'delayed' ? [queue] : [])));
}

async function copy(
  { jobs, total, epochFloor }: JobExport,
  target: JobImporter,
  held: PausedQueues,
  onProgress: (done: number, total: number) => void,
) {
  const taken: string[] = [];
  let done = 0;
  let imported = 0;
  for (const step of steps(jobs)) {
    const added = await held.pauseFor(step);
    const outcomes = await target.importJobs(step, epochFloor).catch(async (error: unknown) => {
      if (!hasCode(error, 'outcome_unknown')) await held.resumeUnneeded(added, []).catch(() => undefined);
      throw error;
    });
    const moved = step.filter((_, i) => outcomes[i] === 'imported');
    await held.resumeUnneeded(added, moved);
    imported += moved.length;
    taken.push(...step.filter((_, i) => outcomes[i] === 'taken').map(({ id }) => id));
    onProgress((done += step.length), total);
  }
  return { total, imported, present: total - imported - taken.length, taken };
}

/** Returns the changes that create the source's schedules. Rejects with `invalid_argument` if the target cannot store them. */
async function schedulesFor(target: StorageAdapter, source: StorageAdapter, { extendedSchedules }: JobExport): Promise<ScheduleChange[]> {
  const records = await source.schedules();
  const changes = records.map(({ name, ...next }) => ({ name, expected: null, next, isExtended: extendedSchedules?.has(name) }));
  if (!target.capabilities.manySchedules && (changes.length > LIMITS.schedules || changes.some(isExtendedSchedule)))
    throw new InvalidArgumentError('to', `${target.capabilities.kind} cannot store these schedules, because it lacks manySchedules`);
  return changes;
}

async function copySchedules(changes: readonly ScheduleChange[], target: StorageAdapter, warn: Migration['warn']): Promise<void> {
  const move = async (change: ScheduleChange): Promise<void> => {
    if (await target.changeSchedule(change)) return;
    warn?.(`the target already has a schedule ${change.name}, which was left unchanged`, { schedule: change.name });
  };
  // Concurrent calls share a sync or a round trip.
  for (let at = 0; at < changes.length; at += STEP_JOBS) await Promise.all(changes.slice(at, at + STEP_JOBS).map(move));
}

async function copyGroupHolds({ groupHolds = [] }: JobExport, target: JobImporter): Promise<void> {
  for (let at = 0; at < groupHolds.length; at += STEP_JOBS) await target.importGroupHolds!(groupHolds.slice(at, at + STEP_JOBS));
}

/** Copies the settings of queues and the rest of each timed pause. */
async function copySettings(source: StorageAdapter, target: StorageAdapter, warn: Migration['warn']): Promise<void> {
  for (const [kind, what] of Object.entries(MOVED_RECORDS)) {
    for (let page = await source.listRecords(kind); page.length > 0;) {
      for (const { name, text } of page) {
        if (!target.capabilities.records) warn?.(`the target cannot store the ${what} of queue ${name}`, { queue: name });
        else if (!(await target.changeRecord({ kind, name, text, expected: null, durable: true })))
          warn?.(`the target already has ${what} for queue ${name}, which were left unchanged`, { queue: name });
      }
      page = await source.listRecords(kind, { after: page.at(-1)!.name });
    }
  }
  for (const { queue, pausedUntil = 0 } of await source.queues()) {
    const forMs = Math.min(Math.ceil(pausedUntil - systemClock.wallMs()), LIMITS.durationMs);
    if (forMs > 0 && target.capabilities.timedPauses) await target.pause(queue, { forMs });
  }
}

/** Yields at least one step, because the epoch floor is moved even if there are no jobs. */
function* steps(jobs: Iterable<MovedJob>): Generator<MovedJob[]> {
  let step: MovedJob[] = [];
  let characters = 0;
  for (const job of jobs) {
    step.push(job);
    characters += job.payload.length + (job.result?.length ?? 0);
    for (const { name, text } of [...(job.saved ?? []), ...(job.signals ?? [])]) characters += name.length + (text?.length ?? 0);
    if (step.length < STEP_JOBS && characters < STEP_CHARACTERS) continue;
    yield step;
    step = [];
    characters = 0;
  }
  yield step;
}

async function openWithTimeout(target: StorageAdapter): Promise<void> {
  // This timer also keeps the process alive while the server is unreachable.
  const timer = setTimeout(() => void target.close(), CONNECT_TIMEOUT_MS);
  try {
    await target.open();
  } finally {
    clearTimeout(timer);
  }
}

function describeTarget({ storage, dataDir, redisUrl, redisPrefix, postgresUrl, postgresSchema }: ResolvedStorageSettings): string {
  if (storage === 'redis') return `${withoutPassword(redisUrl)} (prefix ${redisPrefix})`;
  if (storage === 'postgres') return withoutPassword(postgresUrl) + (postgresSchema === 'orchd' ? '' : ` (schema ${postgresSchema})`);
  return `${storage}:${path.resolve(dataDir)}`;
}

function withoutPassword(url: string): string {
  return url.replace(/^([a-z+]+:\/\/)[^/]*@/i, '$1').replace(/([?&]\w*password=)[^&]*/gi, '$1***');
}

function timestamp(): string {
  return new Date(systemClock.wallMs()).toISOString();
}
