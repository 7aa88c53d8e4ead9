import path from 'node:path';
import { OrchdError } from '../../../../contract/errors.js';
import { lacksSpace, isTransient, unavailable } from './damage.js';
import { brokenName, draftName, segmentName, spareName, type FolderContents } from '../segments/file-names.js';
import { withFile, writeAll, type FileSystem, type OpenFile, type OpenFolder } from '../disk/file-system.js';
import type { TornTail, RecoveryResult } from './recovery.js';

/** How many torn tails are kept in the directory for inspection. */
const BROKEN_KEPT = 3;

export type Warn = (message: string, details: object) => void;

/**
 * Makes the changes that recovery found necessary. Afterwards the directory holds only intact segments, and their content and names are on
 * disk. If the repair is interrupted, the next start repeats it.
 */
export class Repair {
  constructor(
    private readonly fs: FileSystem,
    private readonly dir: string,
    private readonly folder: OpenFolder,
    private readonly warn: Warn,
  ) {}

  async run(result: RecoveryResult, contents: FolderContents): Promise<void> {
    try {
      for (const name of contents.drafts) await this.fs.unlink(this.#path(name));
      if (result.torn) await this.#saveTail(result.torn, contents.broken);
      await this.#trim(result, contents.spares);
      if (result.unproven) await this.#rewrite(result.unproven, contents.spares);
      if (result.cutShort !== undefined) await this.fs.unlink(this.#path(segmentName(result.cutShort)));
      await this.folder.sync();
    } catch (error) {
      throw unavailable('Cannot repair the log', error);
    }
  }

  async #saveTail(torn: TornTail, kept: string[]): Promise<void> {
    const saved = brokenName(torn.segment, torn.offset);
    const { offset, validBatchesDropped } = torn;
    const details = { file: segmentName(torn.segment), offset, bytes: torn.bytes.length, validBatchesDropped };
    try {
      await this.#writeWhole(saved, torn.bytes);
    } catch (error) {
      if (!isTransient(error)) throw error;
      // The tail was never acknowledged, so a full disk must not prevent the log from opening.
      this.warn('The log ended in a torn write; its tail was cut off, and could not be saved.', { ...details, cause: String(error) });
      return;
    }
    this.warn('The log ended in a torn write; its tail was cut off and saved.', { ...details, saved });
    const names = [...new Set([...kept, saved])].sort();
    for (const name of names.slice(0, -BROKEN_KEPT)) await this.fs.unlink(this.#path(name));
  }

  async #writeWhole(name: string, bytes: Buffer): Promise<void> {
    const draft = this.#path(draftName(name));
    const file = await this.fs.open(draft, 'create');
    try {
      await writeAll(file, bytes, 0);
      await file.sync();
    } catch (error) {
      await this.fs.unlink(draft);
      throw error;
    } finally {
      await file.close();
    }
    await this.fs.rename(draft, this.#path(name));
  }

  /** Truncates the unused space of earlier segments, and cuts a torn segment after its last intact batch. */
  async #trim({ segments, torn }: RecoveryResult, spares: number[]): Promise<void> {
    for (const { segment, usedBytes, fileBytes } of segments) {
      if (fileBytes <= usedBytes) continue;
      const isTrimmed = await this.#change(segment, spares, (file) => file.truncate(usedBytes));
      // Zeroes after the last batch are harmless.
      if (!isTrimmed && segment === torn?.segment) throw noSpace();
    }
  }

  async #rewrite({ segment, offset, bytes }: NonNullable<RecoveryResult['unproven']>, spares: number[]): Promise<void> {
    if (!(await this.#change(segment, spares, (file) => writeAll(file, bytes, offset)))) throw noSpace();
  }

  /**
   * On a full copy-on-write disk (btrfs, ZFS), a change needs space even if the file does not grow, so spares are deleted to make room.
   * Resolves with false if no spare is left.
   */
  async #change(segment: number, spares: number[], change: (file: OpenFile) => Promise<void>): Promise<boolean> {
    for (;;) {
      try {
        await withFile(this.fs, this.#path(segmentName(segment)), 'write', (file) => change(file).then(() => file.sync()));
        return true;
      } catch (error) {
        if (!lacksSpace(error)) throw error;
      }
      const spare = spares.pop();
      if (spare === undefined) return false;
      await this.fs.unlink(this.#path(spareName(spare)));
    }
  }

  #path(name: string): string {
    return path.join(this.dir, name);
  }
}

function noSpace(): OrchdError {
  return new OrchdError('storage_full', 'The disk is full, so the log cannot be repaired. Free some space and start again.');
}
