import type { JobRecord, SharedRecord, StorageAdapter } from '@orchd/storage/core';
import { DEATH_NOTICES, isEncrypted } from '@orchd/storage/internal';
import type { HandlerRegistry } from '../handler/handler.registry.js';
import { parseStored } from '../job/job.js';
import { getShown, shown } from '../job/unreadable.js';
import { NotifiedService } from '../time/periodic-service.js';
import type { PoolSettings } from '../worker-pool/pool-options.js';

const { kind, newPrefix, ttlMs } = DEATH_NOTICES;
/** The start of the name of a notice that has been counted, and is waiting for a process with a listener. */
const COUNTED_PREFIX = 'counted ';
const EVENTS = ['failed', 'dead'] as const;
const PAGE_SIZE = 100;

/** A broadcast follows every notice, so the poll only covers lost messages. */
const POLL_MS = { withBroadcasts: 60_000, without: 5000 } as const;
/** A process that does not run the job's type leaves the notice to those that do for this long. */
const YIELD_MS = 2000;

/**
 * Announces the jobs that died while no process was running them (R34). The first process that reads a notice counts the death, and one
 * process with a listener emits the events. A process acts only on a notice that it has deleted itself, so nothing happens twice (ADR 0047).
 */
export class DeathWatch extends NotifiedService {
  protected readonly name = 'death notices';
  #intervalMs: number = POLL_MS.without;

  constructor(
    private readonly settings: PoolSettings,
    storage: StorageAdapter,
    private readonly registry: HandlerRegistry,
  ) {
    super(settings, storage, kind);
    settings.events.onListener = (event) => {
      if (event === 'failed' || event === 'dead') this.hasten();
    };
  }

  override start(): void {
    if (this.storage.capabilities.deathNotices) super.start();
  }

  protected intervalMs(): number {
    return this.#intervalMs;
  }

  protected async tick(signal: AbortSignal): Promise<void> {
    const { storage } = this;
    this.#intervalMs = POLL_MS.without;
    await this.listen(signal);
    const prefix = this.settings.events.hasListeners(EVENTS) ? '' : newPrefix;
    let intervalMs: number = this.isNotified ? POLL_MS.withBroadcasts : POLL_MS.without;
    for (let after: string | undefined = ''; after !== undefined;) {
      const notices: SharedRecord[] = await storage.listRecords(kind, { prefix, after, limit: PAGE_SIZE });
      for (const notice of notices) {
        if (signal.aborted) return;
        intervalMs = Math.min(intervalMs, await this.#read(notice));
      }
      after = notices[PAGE_SIZE - 1]?.name;
    }
    this.#intervalMs = intervalMs;
  }

  /** Resolves with the time after which the notice must be read again. */
  async #read({ name, text, ageMs }: SharedRecord): Promise<number> {
    const { storage, settings, registry } = this;
    const noted = parseStored(text) as JobRecord | null;
    // Any client can write a record, and a bad one must not block the notices behind it until it expires.
    if (typeof noted?.type !== 'string') return Infinity;
    if (isEncrypted(noted.payload)) return Infinity;
    const job = Array.isArray(noted.log) ? await shown(storage, noted) : noted;
    const isNew = name.startsWith(newPrefix);
    const hasListeners = settings.events.hasListeners(EVENTS, job);
    const runsType = registry.get(job.type) !== undefined || registry.remoteTypes.has(job.type);
    const emits = hasListeners && (runsType || (!isNew && ageMs >= YIELD_MS));
    if (!isNew && !emits) return hasListeners ? YIELD_MS - ageMs : Infinity;
    if (!(await storage.changeRecord({ kind, name, text: null, expected: text }))) return Infinity;
    if (isNew) settings.deliveryEvents.emit({ kind: 'diedUnattended', job, state: 'dead' });
    if (emits) {
      settings.events.emit(EVENTS, { get: (id) => getShown(storage, id) }, job, { state: 'dead', error: job.error });
      return Infinity;
    }
    await storage.changeRecord({ kind, name: COUNTED_PREFIX + name.slice(newPrefix.length), text, ttlMs, durable: true });
    await storage.broadcast(kind, '');
    return hasListeners ? YIELD_MS : Infinity;
  }
}
