import path from 'node:path';
import { crc32 } from 'node:zlib';
import { OrchdError } from '../../contract/index.js';
import type { RecordStore, StoredRecord } from '../../in-process/index.js';
import { readFile, replaceFile, withFile, writeChunks, type FileSystem } from './log/disk/file-system.js';

export const RECORDS_NAME = 'RECORDS';
const CRC_DIGITS = 8;
const LINE_FEED = 0x0a;
const MIB = 1024 * 1024;
/** The whole file is kept in memory. Above this size, it accepts only records that last. */
const MAX_BYTES = 448 * MIB;
const LASTING_MS = 3_600_000;

type Fields = [kind: string, name: string, text: string, writtenAt: number, ttlMs: number | null];

/**
 * The durable shared records of a data directory. They are kept outside the log (R32). Changes are
 * appended, and the last line of a record counts.
 */
export class RecordsFile implements RecordStore {
  /** The current line of each record, by kind and name. */
  readonly #lines = new Map<string, { readonly record: StoredRecord; readonly bytes: number }>();
  #unwritten: StoredRecord[] = [];
  /** The size of all lines, including the unwritten ones. */
  #bytes = 0;
  #liveBytes = 0;
  /** Where the next append starts. It is null if the file is missing, or may end in an incomplete line. */
  #end: number | null = null;
  #isPurgeDue = false;
  /** Resolves when the latest write has succeeded or failed. */
  #idle: Promise<void> = Promise.resolve();
  /** The write that has not started yet. All changes until then share it. */
  #next: Promise<void> | null = null;

  constructor(
    private readonly fs: FileSystem,
    private readonly dir: string,
    private readonly maxBytes = MAX_BYTES,
  ) {}

  /** Never rejects, because jobs matter more than settings. Call it while the directory is locked. */
  async load(nowMs: number, warn: (message: string, details: object) => void): Promise<void> {
    const { fs, dir } = this;
    const content = await readFile(fs, dir, RECORDS_NAME).catch((error: unknown) => {
      warn(`${RECORDS_NAME} cannot be read, so its shared records, such as queue settings, are ignored.`, { dir, cause: String(error) });
      return null;
    });
    this.#lines.clear();
    this.#isPurgeDue = false;
    this.#liveBytes = 0;
    this.#bytes = content?.length ?? 0;
    this.#end = content?.at(-1) === LINE_FEED ? content.length : null;
    let lost = 0;
    for (const line of linesOf(content ?? Buffer.alloc(0))) {
      const isComplete = line.at(-1) === LINE_FEED;
      const record = decode(line.toString('utf8', 0, isComplete ? line.length - 1 : line.length));
      // The wall clock may have moved back since the write.
      if (record !== null) this.#setLine({ ...record, writtenAt: Math.min(record.writtenAt, nowMs) }, line.length);
      // An incomplete last line is a torn write, which was never acknowledged.
      else if (isComplete) lost++;
    }
    if (lost > 0) warn(`${RECORDS_NAME} is damaged. Some shared records, such as queue settings, were lost.`, { dir, damagedLines: lost });
  }

  all(): StoredRecord[] {
    return Array.from(this.#lines.values(), ({ record }) => record);
  }

  has(kind: string, name: string): boolean {
    return this.#lines.has(keyOf(kind, name));
  }

  assertHasRoom(ttlMs = Infinity): void {
    if (ttlMs >= LASTING_MS || this.#bytes < this.maxBytes) return;
    const message = `${RECORDS_NAME} has reached ${this.maxBytes} bytes, and takes no short-lived records until some expire`;
    throw new OrchdError('storage_full', message);
  }

  put(record: StoredRecord): Promise<void> {
    this.#setLine(record, this.#add(record));
    return this.#flush();
  }

  /** Appends a record that has long expired, which is read as a deletion. */
  delete(kind: string, name: string): Promise<void> {
    this.#dropLine(keyOf(kind, name));
    this.#add({ kind, name, text: '', writtenAt: 0, ttlMs: 1 });
    return this.#flush();
  }

  async purge(isLive: (record: StoredRecord) => boolean): Promise<void> {
    for (const [key, { record }] of this.#lines) if (!isLive(record)) this.#dropLine(key);
    if (this.#bytes === this.#liveBytes && !this.#isPurgeDue) return;
    this.#isPurgeDue = true;
    await this.#flush();
  }

  /** Resolves when no write is running or waiting. */
  idle(): Promise<void> {
    return this.#idle;
  }

  /** Returns the size of the new line. */
  #add(record: StoredRecord): number {
    const bytes = CRC_DIGITS + Buffer.byteLength(jsonOf(record)) + 2;
    this.#unwritten.push(record);
    this.#bytes += bytes;
    return bytes;
  }

  #setLine(record: StoredRecord, bytes: number): void {
    const key = keyOf(record.kind, record.name);
    this.#dropLine(key);
    this.#lines.set(key, { record, bytes });
    this.#liveBytes += bytes;
  }

  #dropLine(key: string): void {
    this.#liveBytes -= this.#lines.get(key)?.bytes ?? 0;
    this.#lines.delete(key);
  }

  #flush(): Promise<void> {
    if (this.#next !== null) return this.#next;
    this.#next = this.#idle.then(() => {
      this.#next = null;
      return this.#write();
    });
    this.#idle = this.#next.catch(() => undefined);
    return this.#next;
  }

  #write(): Promise<void> {
    const isMostlyDead = this.#bytes > 2 * this.#liveBytes + MIB;
    if (this.#end === null || this.#isPurgeDue || isMostlyDead) return this.#rewrite();
    return this.#append(this.#end).catch(() => this.#rewrite());
  }

  async #append(position: number): Promise<void> {
    const records = this.#unwritten.splice(0);
    await withFile(this.fs, path.join(this.dir, RECORDS_NAME), 'write', async (file) => {
      this.#end = await writeChunks(file, chunksOf(records), position);
      await file.sync();
    });
  }

  async #rewrite(): Promise<void> {
    this.#unwritten = [];
    this.#isPurgeDue = false;
    this.#bytes = this.#liveBytes;
    try {
      this.#end = await replaceFile(this.fs, this.dir, RECORDS_NAME, chunksOf(this.all()));
    } catch (cause) {
      // The change is in effect, and the next successful write includes it.
      this.#isPurgeDue = true;
      throw new OrchdError('outcome_unknown', `Cannot write ${RECORDS_NAME} in ${this.dir}: ${String(cause)}`, { cause });
    }
  }
}

function keyOf(kind: string, name: string): string {
  return `${kind} ${name}`;
}

/** Each line includes its line feed, if it has one. */
function* linesOf(content: Buffer): Generator<Buffer> {
  for (let start = 0; start < content.length;) {
    const end = content.indexOf(LINE_FEED, start) + 1 || content.length;
    yield content.subarray(start, end);
    start = end;
  }
}

/** Encodes a part at a time, so that a large file blocks neither the event loop nor much memory. */
function* chunksOf(records: readonly StoredRecord[]): Generator<Buffer> {
  let chunk = '';
  for (const record of records) {
    const json = jsonOf(record);
    chunk += `${checksum(json)} ${json}\n`;
    if (chunk.length < MIB) continue;
    yield Buffer.from(chunk);
    chunk = '';
  }
  yield Buffer.from(chunk);
}

function jsonOf({ kind, name, text, writtenAt, ttlMs }: StoredRecord): string {
  return JSON.stringify([kind, name, text, writtenAt, ttlMs ?? null] satisfies Fields);
}

function decode(line: string): StoredRecord | null {
  const json = line.slice(CRC_DIGITS + 1);
  if (!line.startsWith(`${checksum(json)} [`)) return null;
  try {
    const [kind, name, text, writtenAt, ttlMs] = JSON.parse(json) as Fields;
    return { kind, name, text, writtenAt, ttlMs: ttlMs ?? undefined };
  } catch {
    return null;
  }
}

function checksum(text: string): string {
  return crc32(text).toString(16).padStart(CRC_DIGITS, '0');
}
