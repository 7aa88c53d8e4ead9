import type { RecordChange, SharedRecord, StorageAdapter } from '@orchd/storage/core';
import { isEncrypted, waitAtMost } from '@orchd/storage/internal';
import { PeriodicService, type PeriodicSettings } from '../time/periodic-service.js';
import { figuresTtlMs, MINUTE_MS, MINUTES, namePrefix, type FigurePart, type FigureRecorder } from './figure-recorder.js';
import { COPY_PREFIX, encodePeriod, firstReportAt, isPart, missingMinutes, periodName, periodStart } from './history-records.js';
import { RANGES, readCopies, readPeriods, type LongRange } from './history-records.js';
import { KINDS, readRecords } from './records.js';

/** The figures of a minute are final this many minutes after its start, which allows for late writes and for clocks that differ. */
const FINAL_AFTER_MINUTES = 3;
/** A writer that cannot decrypt some figures leaves the sums to others for this long. A lost key must not stop the history. */
const YIELD_MS = 10 * MINUTE_MS;
/** In a large fleet, a stopping process does not copy the figures of all the others. */
const MAX_FOREIGN_COPIES = 50;
/** A storage that is down must not delay a shutdown for longer. */
const CLOSE_MS = 1000;

/** Adds the final figures of all processes to the durable sums for the day and the week. Any number of writers can run at once (ADR 0071). */
export class HistoryWriter extends PeriodicService {
  protected readonly name = 'history';
  /** The sums are known to include this minute and all earlier ones. */
  #through = -1;
  #isStarted = false;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
    private readonly own: FigureRecorder,
  ) {
    super(settings);
  }

  override start(): void {
    // The service behind a `remote` storage writes the history for its clients.
    if (this.storage.capabilities.maintained) return;
    this.#isStarted = true;
    super.start();
  }

  /** Stops, and also saves the figures that are not final yet. It never rejects. */
  async close(): Promise<void> {
    if (!this.#isStarted) return;
    this.#isStarted = false;
    await waitAtMost(CLOSE_MS, Promise.allSettled([this.stop(), this.#copyRecent(), this.#keepHour(), this.tick()]), this.clock);
  }

  protected intervalMs(): number {
    return MINUTE_MS;
  }

  protected async tick(): Promise<void> {
    // If the clock has jumped, the recorder is about to drop these figures as expired.
    const unstored = this.own.latest();
    // The week is written last, so it shows how far any writer has come.
    const recent = await readPeriods(this.storage, 'week', Math.max(this.#through, this.#now() - MINUTES));
    const final = this.#now() - FINAL_AFTER_MINUTES;
    const marks = [this.#through, ...Array.from(recent.values(), ({ value }) => value.through)];
    const through = Math.max(-1, ...marks.filter((minute) => minute <= final));
    if (through === final) return;

    const skipped: SharedRecord[] = [];
    const [copies, figures] = await Promise.all([readCopies(this.storage), this.#figuresAfter(through, (record) => skipped.push(record))]);
    // No writer adds figures to a minute that a sum already includes.
    if (skipped.some(({ text, ageMs }) => isEncrypted(text) && ageMs < YIELD_MS)) return;
    const parts = [...new Map([...copies, ...unstored, ...figures]).values()].filter(({ minute }) => minute <= final);
    const after = Math.max(through, this.#now() - MINUTES);
    if (!((await this.#add('day', parts, after, final)) && (await this.#add('week', parts, after, final)))) return;
    const added = [...copies].filter(([, { minute }]) => minute <= final);
    await Promise.all(added.map(([name]) => this.#write({ name: COPY_PREFIX + name, text: null })));
    this.#through = final;
  }

  /**
   * Adds the parts that the sums do not include yet, and records the gaps that are later than the minute `after`. Resolves with false if
   * another writer has changed a sum in the meantime.
   */
  async #add(range: LongRange, parts: readonly FigurePart[], after: number, final: number): Promise<boolean> {
    const minutes = [...new Set(parts.map(({ minute }) => minute))];
    const stored = await readPeriods(this.storage, range, Math.min(after, ...minutes));
    const missing = missingMinutes(
      Array.from(stored.values(), ({ value }) => value),
      parts,
      after,
      final,
    );
    const starts = [...new Set([...minutes, ...missing].map((minute) => periodStart(range, minute)))].sort((a, b) => a - b);
    for (const start of starts) {
      const { value: sum, text: expected = null } = stored.get(start) ?? {};
      const through = Math.min(final, start + RANGES[range].minutes - 1);
      const added = parts.filter(({ minute }) => minute > (sum?.through ?? start - 1) && minute <= through);
      const ttlMs = this.#ttlMs(range, start);
      const all = sum ? [sum, ...added] : added;
      const coveredTo = Math.max(sum?.through ?? -1, firstReportAt(all) / MINUTE_MS);
      const hasGap = sum?.hasGap ?? (missing.some((minute) => minute > coveredTo && minute <= through) || undefined);
      const isChanged = hasGap !== sum?.hasGap || added.some((part) => hasCounts(part) || (part.hasWorkers && !sum?.hasWorkers));
      if (ttlMs <= 0 || !isChanged) continue;
      const text = encodePeriod(start, through, all, hasGap);
      if (!(await this.#write({ name: periodName(range, start), text, expected, ttlMs }))) return false;
    }
    return true;
  }

  /** The originals may be lost in a restart of the storage, or expire before the next writer starts. */
  async #copyRecent(): Promise<void> {
    const now = this.#now();
    const [copies, figures] = await Promise.all([readCopies(this.storage), this.#figuresAfter(now - FINAL_AFTER_MINUTES)]);
    let foreignCopies = 0;
    const copy = async ([name, part]: [string, FigurePart]): Promise<void> => {
      const text = JSON.stringify(part);
      const stored = copies.has(name) ? JSON.stringify(copies.get(name)) : null;
      if (!hasCounts(part) || text === stored) return;
      const isOwn = this.own.wrote(name);
      if (!isOwn && this.storage.capabilities.shared && ++foreignCopies > MAX_FOREIGN_COPIES) return;
      // Only the process that counted the figures is sure to have their latest version.
      await this.#write({ name: COPY_PREFIX + name, text, expected: isOwn ? undefined : stored, ttlMs: this.#ttlMs('week', now) });
    };
    await Promise.all(Array.from(figures, copy));
  }

  /** The WAL keeps ordinary records only in memory. Workers cannot write durable figures themselves, because a `work` token must not. */
  async #keepHour(): Promise<void> {
    if (this.storage.capabilities.kind !== 'wal') return;
    const own = this.own.latest();
    const now = this.#now();
    const keep = async (name: string, part: FigurePart, expected?: string): Promise<void> => {
      const ttlMs = figuresTtlMs(Math.min(part.minute, now + 1), now);
      if (ttlMs > 0)
        await this.storage.changeRecord({
          kind: KINDS.figures,
          name,
          text: expected ?? JSON.stringify(part),
          expected,
          ttlMs,
          durable: true,
        });
    };
    const stored = await readRecords<FigurePart>(this.storage, KINDS.figures);
    const others = stored.filter(({ name, value }) => isPart(value) && !own.has(name));
    await Promise.all([
      ...Array.from(own, ([name, part]) => keep(name, part)),
      ...others.map(({ name, value, text }) => keep(name, value, text)),
    ]);
  }

  async #figuresAfter(minute: number, onInvalid?: (record: SharedRecord) => void): Promise<Map<string, FigurePart>> {
    const own = this.own.latest();
    const records = await readRecords<FigurePart>(this.storage, KINDS.figures, namePrefix(minute + 1), onInvalid);
    return new Map([...records.filter(({ value }) => isPart(value)).map(({ name, value }) => [name, value] as const), ...own]);
  }

  #write(change: Omit<RecordChange, 'kind'>): Promise<boolean> {
    return this.storage.changeRecord({ ...change, kind: KINDS.history, durable: true });
  }

  #ttlMs(range: LongRange, minute: number): number {
    const { periods, minutes } = RANGES[range];
    return (minute + (periods + 1) * minutes - this.#now()) * MINUTE_MS;
  }

  #now(): number {
    return Math.floor(this.clock.wallMs() / MINUTE_MS);
  }
}

function hasCounts({ rows, starts = 0 }: FigurePart): boolean {
  return rows.length > 0 || starts > 0;
}
