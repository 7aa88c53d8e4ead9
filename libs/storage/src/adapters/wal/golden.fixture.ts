import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { JobRecord } from '../../contract/index.js';
import { ManualClock } from '../../testing/index.js';
import { settled } from './log/log.fixture.js';
import { MemoryDisk } from './log/disk/memory-disk.fixture.js';
import { MemoryFileSystem } from './log/disk/memory-file-system.fixture.js';
import { findingsOf } from './log/recovery/inspection.js';
import { WalStorageAdapter, type WalStorageOptions } from './index.js';

/** The segments of a log and its LOCK, by file name. Spares are left out, because they contain only zeroes. */
export type LogFiles = Map<string, Buffer>;

const DIR = '/data';
const GOLDEN = path.join(import.meta.dirname, 'golden');
const HOUR_MS = 3_600_000;

/** A fully deterministic machine for golden logs. */
export class GoldenMachine {
  readonly clock = new ManualClock(Date.UTC(2026, 0, 1));
  readonly disk: MemoryDisk;
  readonly warnings: string[] = [];
  #salts = 0;

  constructor(files: LogFiles = new Map()) {
    this.disk = new MemoryDisk();
    for (const [name, bytes] of files) this.disk.plant(`${DIR}/${name}`, bytes);
  }

  get fs(): MemoryFileSystem {
    return new MemoryFileSystem(this.disk);
  }

  async boot(options: Partial<WalStorageOptions> = {}): Promise<WalStorageAdapter> {
    const newSalt = () => Buffer.from(`salt${String(++this.#salts).padStart(4, '0')}`);
    const warn = (message: string) => {
      this.warnings.push(message);
    };
    const settings = { dir: DIR, fs: this.fs, clock: this.clock, random: () => 0.25, segmentBytes: 8192, warn, newSalt };
    const adapter = new WalStorageAdapter({ ...settings, ...options });
    await adapter.open();
    return adapter;
  }

  /** Returns the files, with the pid of this process removed from LOCK. */
  files(): LogFiles {
    const names = [...this.disk.names.keys()].map((name) => path.basename(name)).filter((name) => !name.startsWith('spare-'));
    const bytes = (name: string) => this.disk.names.get(`${DIR}/${name}`)!.cache;
    return new Map(names.sort().map((name) => [name, name === 'LOCK' ? anonymous(bytes(name)) : bytes(name)]));
  }
}

export async function recordsIn(machine: GoldenMachine): Promise<string[]> {
  const records: string[] = [];
  for await (const finding of findingsOf(machine.fs, DIR)) if (finding.kind === 'batch') records.push(...finding.lines);
  return records;
}

/** Removes the rank from the record of a job, which the versions before 2.1.0 did not write. */
export function withoutRank(record: string): string {
  return record.replace(/(,0)+,[1-4]\]\t/, ']\t');
}

/** Reads the committed files in `golden/NAME`. */
export function readGolden(name: string): LogFiles {
  const folder = path.join(GOLDEN, name);
  return new Map(
    readdirSync(folder)
      .sort()
      .map((file) => [file, readFileSync(path.join(folder, file))]),
  );
}

export function writeGolden(name: string, files: LogFiles): void {
  const folder = path.join(GOLDEN, name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  for (const [file, bytes] of files) writeFileSync(path.join(folder, file), bytes);
}

/** Runs two boots that write every kind of record and batch of version 0.1.0. The second is killed while it holds a lease. */
export async function liveGoldenLife(machine: GoldenMachine): Promise<void> {
  const first = await machine.boot();
  await enqueueEveryForm(first, machine.clock.wallMs());
  await churnUntilCleaned(first);
  await settleInEveryWay(first, machine.clock);
  await first.close();

  machine.clock.advance(HOUR_MS);
  const second = await machine.boot();
  await cleaned();
  await second.enqueue([{ id: 'held', queue: 'held', type: 'noop', payload: '{}', dedupeKey: 'held', fingerprint: 'f2' }]);
  await claim(second, 1, 'held');
  await second.prune({ keepFinished: 4, keepFinishedMs: 0, keepDeadMs: 0 });
  await settled();
  // The log is idle for long enough to write a sync point.
  machine.clock.advance(200);
  await settled();
  await second.enqueue([{ id: 'last', queue: 'default', type: 'noop', payload: '{}' }]);
  machine.disk.kill();
}

/** The large jobs keep the compactor from merging everything into one segment. */
async function enqueueEveryForm(adapter: WalStorageAdapter, now: number): Promise<void> {
  const job = (id: string) => ({ id, queue: 'default', type: 'noop', payload: `{"id":"${id}"}` });
  await adapter.enqueue([
    { ...job('ancient'), queue: 'mail', delayMs: 100 * 24 * HOUR_MS },
    ...['large', 'larger'].map((id) => ({ ...job(id), queue: 'mail', delayMs: 100 * 24 * HOUR_MS, payload: 'x'.repeat(6000) })),
    { ...job('instant'), queue: 'mail', runAt: now + 10 * 24 * HOUR_MS },
    { ...job('soon'), queue: 'soon', delayMs: 1000 },
    { ...job('keyed'), queue: 'mail', dedupeKey: 'a "key" 🐎', fingerprint: 'f1', timeoutMs: 5000, backoff: { baseMs: 7, capMs: 70 } },
    { ...job('odd'), queue: 'mail', payload: '"]\n["p",["x"]]\u2028\\ žluťoučký 🐎', maxAttempts: 1, maxRequeues: 0 },
  ]);
  const delivered = ['acked', 'told', 'failed', 'dead', 'redriven', 'released', 'snoozed', 'hung', 'stopped'];
  await adapter.enqueue(delivered.map((id) => ({ ...job(id), priority: 9 })));
  await adapter.enqueue([{ ...job('cancelled'), queue: 'mail', priority: 0 }]);
}

async function settleInEveryWay(adapter: WalStorageAdapter, clock: ManualClock): Promise<void> {
  const jobs = new Map((await claim(adapter, 100)).map((job) => [job.id, job]));
  const lease = (id: string) => jobs.get(id)!;
  const failure = { code: 'failed', message: 'a "reason"\n' } as const;
  clock.advance(20);
  await adapter.extend([{ lease: lease('told'), progress: { percent: 50, note: 'half' }, log: ['a line', '"another"'] }], HOUR_MS);
  await adapter.ack(lease('acked'));
  await adapter.ack(lease('told'), '{"result":true}');
  await adapter.nack(lease('failed'), failure, { retryInMs: 15 });
  await adapter.nack(lease('dead'), failure, { dead: true });
  await adapter.nack(lease('redriven'), failure, { dead: true });
  await adapter.redrive('redriven');
  await adapter.release(lease('released'));
  await adapter.release(lease('snoozed'), { inMs: HOUR_MS });
  await adapter.requeue(lease('hung'), 'hung');
  await adapter.cancel('cancelled');
  await adapter.cancel('stopped');
  // This is too late, so it fails with lease_lost and the job is cancelled.
  await adapter.ack(lease('stopped')).catch(() => undefined);
  clock.advance(2000);
  // This promotes the job first, and leaves it active when the boot ends.
  await claim(adapter, 1, 'soon');
}

/** Completes and prunes jobs until the compactor copies the live jobs out of the first segment. */
async function churnUntilCleaned(adapter: WalStorageAdapter): Promise<void> {
  for (let round = 0; round < 8; round++) {
    const ids = Array.from({ length: 10 }, (_, i) => `churn-${round}-${i}`);
    await adapter.enqueue(ids.map((id) => ({ id, queue: 'churn', type: 'noop', payload: 'x'.repeat(200) })));
    for (const job of await claim(adapter, 10, 'churn')) await adapter.ack(job);
  }
  await adapter.prune({ keepFinished: 2, keepFinishedMs: 0, keepDeadMs: 0 });
  await cleaned();
}

/** Waits for the compactor to finish. */
function cleaned(): Promise<void> {
  return settled(200);
}

function claim(adapter: WalStorageAdapter, limit: number, queue = 'default'): Promise<JobRecord[]> {
  return adapter.claim({ queue, limit, owner: 'golden', leaseMs: HOUR_MS });
}

/** Keeps only the first line, because the second identifies the process that holds the lock. */
function anonymous(lock: Buffer): Buffer {
  const line = lock
    .toString('latin1', 0, 64)
    .trimEnd()
    .replace(/pid \d+/, 'pid 1');
  return Buffer.from(`${line.padEnd(63)}\n`, 'latin1');
}
