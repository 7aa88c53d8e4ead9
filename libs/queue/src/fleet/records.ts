import { LIMITS, type SharedRecord, type StorageAdapter } from '@orchd/storage/core';
import { PROCESS_RECORDS } from '../workflow/saved/reserved.js';

/** The kinds of shared records that describe and direct the processes of a storage. They hold JSON, whose fields are only ever added. */
export const KINDS = {
  process: PROCESS_RECORDS,
  orders: 'process-orders',
  settings: 'queue-settings',
  figures: 'figures',
  history: 'history',
} as const;

/** A message on this channel makes the processes read their orders again. */
export const ORDERS_CHANNEL = 'fleet';
/** This message on that channel makes them count their peers instead. */
export const PEER_JOINED = 'joined';

export interface ParsedRecord<T> {
  readonly name: string;
  readonly text: string;
  readonly value: T;
  readonly ageMs: number;
}

/** Reads all records of a kind whose names sort after `after`. A record that is not a JSON object is passed to `onInvalid` and skipped. */
export async function readRecords<T>(
  storage: StorageAdapter,
  kind: string,
  after?: string,
  onInvalid?: (record: SharedRecord) => void,
  prefix?: string,
): Promise<ParsedRecord<T>[]> {
  const records: ParsedRecord<T>[] = [];
  for (let cursor = after; ;) {
    const page = await storage.listRecords(kind, { after: cursor, prefix });
    for (const { name, text, ageMs } of page) {
      const value = parseObject(text);
      if (value !== null) records.push({ name, text, value: value as T, ageMs });
      else onInvalid?.({ name, text, ageMs });
    }
    if (page.length < LIMITS.list) return records;
    cursor = page.at(-1)!.name;
  }
}

/** A process id can be any string, but the name of a record is short and ASCII. */
export function recordName(processId: string): string {
  return encodeURIComponent(processId.toWellFormed()).slice(-LIMITS.key) || '%';
}

/** Reverses {@link recordName}. A name that was truncated may not be decodable, and is then returned as it is. */
export function processIdOf(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

export function parseObject(text: string): object | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' ? value : null;
  } catch {
    return null;
  }
}
