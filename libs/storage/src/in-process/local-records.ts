import { RecordTable, type Clock, type RecordChange, type RecordQuery, type SharedRecord } from '../contract/index.js';
import { RecordSweeper } from '../shared-rules/record-sweeper.js';
import type { Journal } from './journal.js';
import type { MovedRecord } from '../contract/job-transfer.js';

const DAY_MS = 86_400_000;

/** The shared records of a storage that belongs to one process (R32). Only the durable ones reach the journal's record store. */
export class LocalRecords {
  readonly #table: RecordTable;
  readonly #sweeper: RecordSweeper;

  constructor(
    private readonly journal: Journal,
    private readonly clock: Clock,
  ) {
    this.#table = new RecordTable(clock);
    this.#sweeper = new RecordSweeper(clock, () => this.#sweep(), DAY_MS);
    if (journal.records === undefined) return;
    let longestTtlMs = 0;
    for (const { kind, name, text, ttlMs, writtenAt } of journal.records.all()) {
      this.#table.change({ kind, name, text, ttlMs }, Math.max(0, clock.wallMs() - writtenAt));
      longestTtlMs = Math.max(longestTtlMs, ttlMs ?? 0);
    }
    this.#sweeper.onChange(longestTtlMs);
  }

  list(kind: string, query: Required<RecordQuery>): SharedRecord[] {
    return this.#table.list(kind, query);
  }

  async change(change: RecordChange): Promise<boolean> {
    const { kind, name, text, ttlMs, durable } = change;
    const { records } = this.journal;
    // Once a record is durable, every change is stored, because the old text would otherwise come back after a restart.
    const store = durable || records?.has(kind, name) ? records : undefined;
    if (store !== undefined) this.journal.assertAccepts(text === null ? 'settle' : 'enqueue');
    if (text !== null) store?.assertHasRoom(ttlMs);
    if (!this.#table.change(change)) return false;
    const stored = text === null ? store?.delete(kind, name) : store?.put({ kind, name, text, ttlMs, writtenAt: this.clock.wallMs() });
    this.#sweeper.onChange(ttlMs);
    await stored;
    return true;
  }

  *durable(): Generator<MovedRecord> {
    for (const { kind, name, text, ttlMs, writtenAt } of this.journal.records?.all() ?? []) {
      const leftMs = ttlMs && Math.ceil(ttlMs - Math.max(0, this.clock.wallMs() - writtenAt));
      if ((leftMs ?? 1) > 0) yield { kind, name, text, ttlMs: leftMs };
    }
  }

  close(): void {
    this.#sweeper.stop();
  }

  async #sweep(): Promise<false> {
    this.#table.sweep();
    await this.journal.records?.purge(({ kind, name }) => this.#table.has(kind, name));
    return false;
  }
}
