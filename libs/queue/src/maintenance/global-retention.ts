// A limit that a process has not set must not delete the jobs that another process keeps. ADR 0054 explains the records.
import type { PrunePolicy, StorageAdapter } from '@orchd/storage/core';
import { readRecords } from '../fleet/records.js';
import { DEFAULT_RETENTION, type FinishedLimits } from '../queue-rules.js';
import { PeriodicService, type PeriodicSettings } from '../time/periodic-service.js';
import { ABANDONED_MS, RENEW_MS, RETRY_MS } from './shared-retention.js';

export const GLOBAL_RETENTION_RECORDS = 'global-retention';
const OPTIONS = ['keepFinishedMs', 'keepFinished'] as const;

/** A limit of 0 keeps everything. */
function mostGenerous(limits: readonly number[]): number {
  return limits.includes(0) ? 0 : Math.max(...limits);
}

/** Whether a process publishes this limit. */
export function exceedsDefault(option: keyof FinishedLimits, limit: number | null | undefined): limit is number {
  return limit === 0 || (limit ?? 0) > DEFAULT_RETENTION[option];
}

/** Raises each limit that is not in `own` to the most generous published one. Rejects if the records cannot be read. */
export async function withPublishedLimits(storage: StorageAdapter, policy: PrunePolicy, own: FinishedLimits): Promise<PrunePolicy> {
  const unset = OPTIONS.filter((option) => own[option] == null);
  if (unset.length === 0 || !storage.capabilities.records) return policy;
  const records = await readRecords<FinishedLimits>(storage, GLOBAL_RETENTION_RECORDS, undefined, ({ name }) => {
    throw new Error(`the stored retention '${name}' is damaged. Start a process that sets it`);
  });
  const raised = { ...policy };
  for (const option of unset) raised[option] = mostGenerous([policy[option], ...records.flatMap(({ value }) => value[option] ?? [])]);
  return raised;
}

/**
 * Stores the limits of this process that exceed their defaults, and renews them while it runs. Pruning does not wait for these writes,
 * because a full storage rejects them.
 */
export class GlobalRetentionPublisher extends PeriodicService {
  protected readonly name = 'retention';
  protected override readonly ticksAtStart = true;
  readonly #limits: (readonly [option: string, limit: number])[] = [];
  #isPublished = false;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
    own: FinishedLimits,
  ) {
    super(settings);
    for (const option of OPTIONS) if (exceedsDefault(option, own[option])) this.#limits.push([option, own[option]]);
  }

  override start(): void {
    if (this.#limits.length > 0) super.start();
  }

  protected intervalMs(): number {
    return this.#isPublished ? RENEW_MS : RETRY_MS;
  }

  protected async tick(): Promise<void> {
    const { storage } = this;
    this.#isPublished = false;
    if (['closed', 'opening'].includes(storage.health().state)) return;
    // The service behind a `remote` storage has its own limits, which a client may not be allowed to change.
    const limits = storage.capabilities.records && !storage.capabilities.maintained ? this.#limits : [];
    // Each value has its own record, so that processes that disagree do not overwrite each other.
    const publish = ([option, limit]: readonly [string, number]): Promise<boolean> =>
      storage.changeRecord({
        kind: GLOBAL_RETENTION_RECORDS,
        name: `${option}-${limit}`,
        text: JSON.stringify({ [option]: limit }),
        ttlMs: ABANDONED_MS,
        durable: true,
      });
    await Promise.all(limits.map(publish));
    this.#isPublished = true;
  }
}
