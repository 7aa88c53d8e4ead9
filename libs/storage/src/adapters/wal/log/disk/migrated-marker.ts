import path from 'node:path';
import { migratedError, parseMarker, type MigratedMarker } from '../../../../moving/storage-site.js';
import { unavailable } from '../recovery/damage.js';
import { MIGRATED_NAME } from '../segments/file-names.js';
import { readFile, replaceFile, type FileSystem } from './file-system.js';

/** Resolves with null if there is no marker. */
export async function readMarker(fs: FileSystem, dir: string): Promise<MigratedMarker | null> {
  try {
    const content = await readFile(fs, dir, MIGRATED_NAME);
    return content && parseMarker(content.toString());
  } catch (error) {
    throw unavailable(`Cannot read ${MIGRATED_NAME} in ${dir}`, error);
  }
}

/** Replaces the marker atomically, and resolves when it would survive a power cut. Null removes it. */
export async function writeMarker(fs: FileSystem, dir: string, marker: MigratedMarker | null): Promise<void> {
  try {
    if (marker === null) await fs.unlink(path.join(dir, MIGRATED_NAME));
    else await replaceFile(fs, dir, MIGRATED_NAME, Buffer.from(`${JSON.stringify(marker)}\n`));
  } catch (error) {
    throw unavailable(`Cannot write ${MIGRATED_NAME} in ${dir}`, error);
  }
}

/** Throws `storage_migrated` if the jobs were moved elsewhere, because they would run twice if the directory were opened. */
export async function assertNotMigrated(fs: FileSystem, dir: string): Promise<void> {
  const marker = await readMarker(fs, dir);
  if (marker !== null) throw migratedError(dir, marker);
}
