import path from 'node:path';
import type { Clock } from '../../../../runtime/clock.js';
import { OrchdError } from '../../../../contract/errors.js';
import { lacksSpace, isTransient } from '../recovery/damage.js';
import { draftName, spareName } from './file-names.js';
import { writeAll, type FileSystem, type OpenFile } from '../disk/file-system.js';
import { HEADER_BYTES } from './segment-header.js';

/** One spare is for jobs that finish while the disk is full. The other is reserved for the compactor. */
const SPARES_KEPT = 2;
const RETRY_MS = 1000;
/** Zeroes are synced in steps, so that the sync of a batch never queues behind a whole segment of writes. */
const STEP_BYTES = 2 ** 20;

/** A file of synced zeroes that is not yet part of the log. It stays open, so that using it needs no free descriptor. */
export interface Spare {
  path: string;
  file: OpenFile;
  fileBytes: number;
}

export interface SpareEvents {
  /** Called when a spare was added or the disk has space again. */
  onRoom(): void;
  onStateChange(state: 'open' | 'full', cause?: OrchdError): void;
  /** Called when the disk failed for a reason other than lack of space. */
  onFailure(error: unknown): void;
}

/** Prepares the next segments in advance, so that a full disk is detected here and not in the middle of a batch. */
export class SpareSegments {
  /** True if overwriting needs new space, as on btrfs and ZFS. A spare then reserves space only until it is deleted. */
  copiesOnWrite = false;
  readonly #spares: Spare[] = [];
  #nextNumber = 1;
  #state: 'open' | 'full' = 'open';
  #filling: Promise<void> = Promise.resolve();
  #isFilling = false;
  #cancelRetry: (() => void) | undefined;
  #stopped = false;

  constructor(
    private readonly fs: FileSystem,
    private readonly dir: string,
    /** The file size of a normal segment. */
    readonly fileBytes: number,
    private readonly clock: Clock,
    private readonly events: SpareEvents,
  ) {}

  get state(): 'open' | 'full' {
    return this.#state;
  }

  get count(): number {
    return this.#spares.length;
  }

  /** True if spares are missing, and none is being prepared or scheduled for a retry. */
  get areMissing(): boolean {
    return this.#spares.length < SPARES_KEPT && !this.#isFilling && this.#state === 'open';
  }

  get bytes(): number {
    return this.#spares.reduce((sum, spare) => sum + spare.fileBytes, 0);
  }

  /**
   * Adopts the spares of an earlier boot, and deletes those that are unsafe. A spare with a header may already be a segment whose old name
   * survived a kill, so writing to it could overwrite that segment. A spare with several links is unsafe too. Deduplication tools merge
   * identical files, and the second segment would then overwrite the first.
   */
  async adopt(numbers: number[]): Promise<void> {
    for (const number of numbers) {
      this.#nextNumber = number + 1;
      const spare = path.join(this.dir, spareName(number));
      const { isRegular, names } = await this.fs.look(spare);
      // The log did not create this file.
      if (!isRegular) continue;
      const file = await this.fs.open(spare, 'write');
      const fileBytes = await file.size();
      const head = Buffer.alloc(HEADER_BYTES);
      await file.read(head, 0);
      if (names <= 1 && fileBytes > HEADER_BYTES && head.every((byte) => byte === 0)) {
        this.#spares.push({ path: spare, file, fileBytes });
      } else {
        await file.close();
        await this.fs.unlink(spare);
      }
    }
  }

  /** The last spare is available only to the compactor, and only on a full disk. */
  has(forCompactor: boolean): boolean {
    return this.#spares.length > (forCompactor && this.#state === 'full' ? 0 : 1);
  }

  take(): Spare | undefined {
    return this.#spares.shift();
  }

  giveBack(spare: Spare): void {
    this.#spares.unshift(spare);
  }

  /** Deletes a spare to free its space, unless only `leastLeft` remain. Resolves with false if it deleted none. */
  async giveUpOne(leastLeft = 0): Promise<boolean> {
    if (this.#spares.length <= leastLeft) return false;
    const { path: name, file } = this.#spares.pop()!;
    await file.close();
    return this.fs.unlink(name).then(
      () => true,
      () => false,
    );
  }

  /** Makes a change that may run out of space. Spares are deleted until it succeeds or only `leastLeft` remain. */
  async withSpace<T>(change: () => Promise<T>, leastLeft = 0): Promise<T> {
    for (;;) {
      try {
        return await change();
      } catch (error) {
        if (!lacksSpace(error) || !(await this.giveUpOne(leastLeft))) throw error;
      }
    }
  }

  /** Creates a spare of any size, also for a batch that no normal segment can hold. Rejects with the system's error. */
  async prepare(fileBytes: number): Promise<Spare> {
    const sparePath = path.join(this.dir, spareName(this.#nextNumber++));
    const draft = draftName(sparePath);
    const file = await this.fs.open(draft, 'create');
    try {
      await writeZeroes(file, fileBytes);
      await this.fs.rename(draft, sparePath);
      return { path: sparePath, file, fileBytes };
    } catch (error) {
      await file.close();
      // This frees the space immediately. If it fails too, the next start deletes the draft.
      await this.fs.unlink(draft).catch(() => undefined);
      throw error;
    }
  }

  /** Resolves when all spares exist or the disk is full. A full disk is retried every second. Concurrent calls share one run. */
  fill(): Promise<void> {
    if (!this.#isFilling) this.#filling = this.#fill();
    return this.#filling;
  }

  /** Reports that the disk is full, and schedules a retry. */
  nowFull(cause: unknown): void {
    if (this.#stopped) return;
    this.#cancelRetry?.();
    this.#cancelRetry = this.clock.setTimer(RETRY_MS, () => {
      // There may be space now, so blocked batches are retried too.
      if (this.copiesOnWrite) this.events.onRoom();
      void this.fill();
    });
    if (this.#state === 'full') return;
    this.#state = 'full';
    const message = `The next segment cannot be prepared: ${cause instanceof Error ? cause.message : String(cause)}`;
    this.events.onStateChange('full', new OrchdError('storage_full', message, { cause }));
  }

  /** Stops preparing spares and emitting events. */
  halt(): void {
    this.#stopped = true;
    this.#cancelRetry?.();
  }

  /** The spares remain in the directory for the next boot. */
  async close(): Promise<void> {
    this.halt();
    await this.#filling;
    for (const spare of this.#spares.splice(0)) await spare.file.close();
  }

  async #fill(): Promise<void> {
    this.#isFilling = true;
    try {
      while (this.#spares.length < SPARES_KEPT && !this.#stopped) {
        this.#spares.push(await this.prepare(this.fileBytes));
        this.events.onRoom();
      }
      if (this.copiesOnWrite && this.#state === 'full') await this.#assertSpace();
      this.#nowOpen();
    } catch (error) {
      if (isTransient(error)) this.nowFull(error);
      else if (!this.#stopped) this.events.onFailure(error);
    } finally {
      // This happens in the same turn as the last count, so the next call replaces any spare that is taken from now on.
      this.#isFilling = false;
    }
  }

  /** Rejects if the disk has no space for one more spare. Without this check, the space of a just-deleted spare would end `full`. */
  async #assertSpace(): Promise<void> {
    this.#spares.push(await this.prepare(this.fileBytes));
    await this.giveUpOne();
  }

  #nowOpen(): void {
    this.#cancelRetry?.();
    if (this.#state === 'open' || this.#stopped) return;
    this.#state = 'open';
    this.events.onStateChange('open');
    this.events.onRoom();
  }
}

async function writeZeroes(file: OpenFile, bytes: number): Promise<void> {
  const zeroes = Buffer.alloc(Math.min(bytes, STEP_BYTES));
  for (let at = 0; at < bytes; at += zeroes.length) {
    await writeAll(file, zeroes.subarray(0, Math.min(zeroes.length, bytes - at)), at);
    await file.sync();
  }
}
