/*
 * Moves all jobs and stored schedules of a log to another storage while no orchd runs on it. Not exported by `index.ts`, which loads Nest.
 */
import path from 'node:path';
import { assertApart, assertHoldsLog, readMarker, writeMarker } from './adapters/wal/wal-tools.js';
import {
  hasCode,
  InvalidArgumentError,
  isJobExporter,
  isJobImporter,
  LIMITS,
  OrchdError,
  systemClock,
  type Durability,
} from './contract/index.js';
import type { JobExport, JobImporter, MovedJob, StorageAdapter } from './contract/index.js';
import { createStorage, migratePostgres } from './storage.factory.js';
import { resolveStorageSettings, type PlaceSettings, type ResolvedStorageSettings } from './storage.settings.js';

export { migratePostgres, OrchdError };
export type { PlaceSettings };

export interface Migration {
  /** Folder of the log whose jobs are moved. It must not be open. */
  readonly from: string;
  /** The target: `wal`, `redis` or `postgres`, with its settings. Redis and PostgreSQL may be in use meanwhile. */
  readonly to: PlaceSettings;
  /** Move them even if the folder is marked as moved to another place. */
  readonly force?: boolean;
  /** Called after every step with the number of jobs. */
  readonly onProgress?: (done: number, total: number) => void;
  readonly warn?: (message: string, details: object) => void;
}

export interface MigrationReport {
  /** The target, for people: without password. */
  readonly to: string;
  /** Of the target, as it declares itself. */
  readonly durability: Durability;
  readonly total: number;
  /** Moved now. */
  readonly imported: number;
  /** Moved by an earlier run, and left as they are. */
  readonly present: number;
  /** Could not be moved: the target has other jobs with their id or dedupe key. */
  readonly taken: readonly string[];
}

/** Opening Redis or PostgreSQL waits for a server that is not there; a person at a terminal does not. */
const PATIENCE_MS = 5000;
/** What one call moves: little enough that it holds up no other client of the target. */
const STEP_JOBS = 250;
const STEP_CHARACTERS = 1024 * 1024;

/**
 * Resolves when every job that could be moved is durable in the target. Active jobs are requeued first, as at every
 * start (R6). The folder is marked MIGRATED before the first job is moved, so that no orchd starts on it; its jobs stay. Interrupted or
 * repeated, it moves what is missing and changes nothing else.
 *
 * Rejects like `open` and `enqueue`, and with `storage_migrated` if the folder was moved to another place.
 */
export async function migrate({ from, to, force = false, onProgress = () => undefined, warn }: Migration): Promise<MigrationReport> {
  const settings = resolveStorageSettings(to);
  await assertHoldsLog(from);
  if (settings.storage === 'wal') await assertApart(from, settings.dataDir);
  const hooks = warn === undefined ? {} : { warn };
  const source = await createStorage({ storage: 'wal', dataDir: from, lockWaitMs: 0, force: true, ...hooks });
  const target = await createStorage({ ...to, lockWaitMs: 0, ...hooks });
  if (!isJobExporter(source) || !isJobImporter(target) || !target.capabilities.persistent)
    throw new InvalidArgumentError('to', `jobs cannot be moved to ${settings.storage}`);
  const place = placeOf(settings);
  try {
    await source.open();
    const marked = await readMarker(from);
    if (marked !== null && marked.to !== place && !force)
      throw new OrchdError('storage_migrated', `the jobs of ${from} were moved to ${marked.to} before: --force moves them to ${place} too`);
    // A log is replayed for as long as that takes.
    await (settings.storage === 'wal' ? target.open() : openPatiently(target));
    const begunAt = instant();
    const exported = source.exportJobs();
    const held = new HeldQueues(exported.pausedQueues, target);
    // First, so that no worker there runs what was held back here.
    if (marked?.to !== place) await held.pauseAll();
    // A finished move stays marked as finished while it is checked again.
    const ended = marked?.to === place && marked.finishedAt !== null;
    if (!ended) await writeMarker(from, { to: place, begunAt, finishedAt: null });
    const report = await copy(exported, target, held, onProgress);
    // Not after a finished move: a schedule that was deleted on the target since then stays deleted.
    if (!ended) await copySchedules(source, target, warn);
    if (!ended && report.taken.length === 0) await writeMarker(from, { to: place, begunAt, finishedAt: instant() });
    return { to: place, durability: target.capabilities.durability, ...report };
  } finally {
    await target.close();
    await source.close();
  }
}

/** The queues that are paused in the log. One that was resumed on the target stays so, unless held jobs come. */
class HeldQueues {
  constructor(
    private readonly queues: readonly string[],
    private readonly target: StorageAdapter,
  ) {}

  async pauseAll(): Promise<void> {
    const paused = await this.#pausedThere();
    if (new Set([...paused, ...this.queues]).size > LIMITS.pausedQueues) {
      const problem = `has ${paused.size} paused queues, and ${this.queues.length} of the log would come to them: resume some, ${LIMITS.pausedQueues} are the most`;
      throw new InvalidArgumentError('to', problem);
    }
    for (const queue of this.queues) await this.target.pause(queue);
  }

  /** Pauses the queues in which these jobs are to wait. Resolves with those that were not paused. */
  async pauseFor(jobs: readonly MovedJob[]): Promise<readonly string[]> {
    const coming = queuesWaitedIn(jobs);
    const held = this.queues.filter((queue) => coming.has(queue));
    if (held.length === 0) return [];
    const paused = await this.#pausedThere();
    const added = held.filter((queue) => !paused.has(queue));
    for (const queue of added) await this.target.pause(queue);
    return added;
  }

  /** @param added what `pauseFor` has paused for jobs of which only these came */
  async resumeUnneeded(added: readonly string[], imported: readonly MovedJob[]): Promise<void> {
    const needed = queuesWaitedIn(imported);
    for (const queue of added) if (!needed.has(queue)) await this.target.resume(queue);
  }

  async #pausedThere(): Promise<ReadonlySet<string>> {
    return new Set((await this.target.queues()).flatMap(({ queue, paused }) => (paused ? [queue] : [])));
  }
}

function queuesWaitedIn(jobs: readonly MovedJob[]): ReadonlySet<string> {
  return new Set(jobs.flatMap(({ queue, state }) => (state === 'ready' || state === 'delayed' ? [queue] : [])));
}

async function copy(
  { jobs, total, epochFloor }: JobExport,
  target: JobImporter,
  held: HeldQueues,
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
    await held.resumeUnneeded(
      added,
      step.filter((_, i) => outcomes[i] === 'imported'),
    );
    outcomes.forEach((outcome, i) => {
      if (outcome === 'imported') imported++;
      else if (outcome === 'taken') taken.push(step[i]!.id);
    });
    onProgress((done += step.length), total);
  }
  return { total, imported, present: total - imported - taken.length, taken };
}

async function copySchedules(source: StorageAdapter, target: StorageAdapter, warn: Migration['warn']): Promise<void> {
  for (const { name, ...next } of await source.schedules()) {
    const isMoved = await target.changeSchedule({ name, expected: null, next });
    if (!isMoved) warn?.(`the target has a schedule ${name} already, which stays as it is`, { schedule: name });
  }
}

/** At least one step: the epoch floor is moved even without jobs. */
function* steps(jobs: Iterable<MovedJob>): Generator<MovedJob[]> {
  let step: MovedJob[] = [];
  let characters = 0;
  for (const job of jobs) {
    step.push(job);
    characters += job.payload.length + (job.result?.length ?? 0);
    if (step.length < STEP_JOBS && characters < STEP_CHARACTERS) continue;
    yield step;
    step = [];
    characters = 0;
  }
  yield step;
}

async function openPatiently(target: StorageAdapter): Promise<void> {
  // This timer also keeps the process alive while the server is away.
  const patience = setTimeout(() => void target.close(), PATIENCE_MS);
  try {
    await target.open();
  } finally {
    clearTimeout(patience);
  }
}

/** The target as people write it, and as the marker keeps it. */
function placeOf({ storage, dataDir, redisUrl, redisPrefix, postgresUrl, postgresSchema }: ResolvedStorageSettings): string {
  if (storage === 'redis') return `${withoutPassword(redisUrl)} (prefix ${redisPrefix})`;
  if (storage === 'postgres') return withoutPassword(postgresUrl) + (postgresSchema === 'orchd' ? '' : ` (schema ${postgresSchema})`);
  return `${storage}:${path.resolve(dataDir)}`;
}

function withoutPassword(url: string): string {
  return url.replace(/^([a-z+]+:\/\/)[^/]*@/i, '$1').replace(/([?&]password=)[^&]*/gi, '$1***');
}

function instant(): string {
  return new Date(systemClock.wallMs()).toISOString();
}
