import type { Fate } from './retrying-client.js';

/**
 * What is known about a submit. `sent` is in flight, and `refused` is certainly not stored. `unknown` may or may not be stored, and stays
 * unknown until it is acknowledged, even if a retry is rejected.
 */
export type Standing = 'unsent' | 'sent' | 'acked' | 'refused' | 'unknown';

export interface LedgerEntry {
  readonly n: number;
  /** The idempotency key, which is unique to this submit and reused by its retries. */
  readonly key: string;
  standing: Standing;
  /** Whether a failed attempt may have stored the job. */
  doubtful: boolean;
  id: string | undefined;
  target: number;
  /** Whether the service has reported the job as done, dead or cancelled. After that, the job must stay finished. */
  final: boolean;
}

/** One line of the ledger's file. */
export interface LedgerEvent {
  readonly event: 'sent' | 'acked' | 'refused' | 'unknown' | 'audited';
  readonly n: number;
  readonly key: string;
  readonly target: number;
  readonly [detail: string]: unknown;
}

export type LedgerSink = (event: LedgerEvent) => void;

export function isFinal(state: string): state is 'done' | 'dead' | 'cancelled' {
  return state === 'done' || state === 'dead' || state === 'cancelled';
}

/**
 * Records every submit and its outcome. An entry is updated before its request is sent and after each response, so the ledger always covers
 * everything that the service may have stored.
 */
export class Ledger {
  readonly entries: readonly LedgerEntry[];
  /** Submits that were acknowledged with another submit's id, which means that one of the two jobs does not exist. */
  readonly sharedIds: LedgerEntry[] = [];
  private readonly byId = new Map<string, LedgerEntry>();

  constructor(
    jobs: number,
    runId: string,
    private readonly sink?: LedgerSink,
  ) {
    this.entries = Array.from({ length: jobs }, (_, n) => ({
      n,
      key: `loadgen-${runId}-${n}`,
      standing: 'unsent',
      doubtful: false,
      id: undefined,
      target: 0,
      final: false,
    }));
  }

  get acked(): number {
    return this.byId.size + this.sharedIds.length;
  }

  sent(entry: LedgerEntry, target: number): void {
    entry.standing = 'sent';
    this.sink?.({ event: 'sent', n: entry.n, key: entry.key, target });
  }

  failed(entry: LedgerEntry, target: number, fate: Fate, reason: string): void {
    if (fate === 'unknown') entry.doubtful = true;
    entry.standing = entry.doubtful ? 'unknown' : 'refused';
    this.sink?.({ event: fate, n: entry.n, key: entry.key, target, reason });
  }

  ackedAs(entry: LedgerEntry, target: number, ack: { id: string; status: number; state: string }): void {
    entry.standing = 'acked';
    entry.id = ack.id;
    entry.target = target;
    entry.final = isFinal(ack.state);
    if (this.byId.has(ack.id)) this.sharedIds.push(entry);
    else this.byId.set(ack.id, entry);
    this.sink?.({ event: 'acked', n: entry.n, key: entry.key, target, ...ack });
  }

  /** Records what the audit found: the job's state, or `missing`. */
  audited(entry: LedgerEntry, target: number, found: { state: string; attempts?: number; requeues?: number }): void {
    if (isFinal(found.state)) entry.final = true;
    this.sink?.({ event: 'audited', n: entry.n, key: entry.key, target, id: entry.id, ...found });
  }
}
