// What only a rolling deploy from version 0.4.0 needs. That version announces watches on a channel of their own, as hashes of their targets.
import type { StorageAdapter } from '@orchd/storage/core';
import { parseStored } from '../job/job.js';

const CHANNEL = 'watch';
const BUCKETS_PER_MESSAGE = 1000;

/** FNV-1a, reduced to 16 bits. */
function bucketOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return hash & 0xffff;
}

/** The topic under which an old watch of this job or queue is known. */
export function oldTopic(name: string): string {
  return `%${bucketOf(name)}`;
}

/** Resolves with a function that stops listening. */
export async function listenToOldWatchers(storage: StorageAdapter, onTopic: (topic: string) => void): Promise<() => void> {
  const stop = await storage.onBroadcast(CHANNEL, (text) => {
    const { add, isCopy } = Object(parseStored(text)) as { add?: unknown; isCopy?: boolean };
    if (Array.isArray(add) && !isCopy) for (const bucket of add) onTopic(`%${String(bucket)}`);
  });
  // This asks the watchers to repeat their announcements.
  await storage.broadcast(CHANNEL, '{}').catch(() => undefined);
  return stop;
}

/** @param names the ids and queue names that are watched */
export function announceToOldWorkers(storage: StorageAdapter, from: string, names: readonly string[]): Promise<unknown> {
  const messages: string[] = [];
  for (let at = 0; at < names.length; at += BUCKETS_PER_MESSAGE) {
    messages.push(JSON.stringify({ from, add: names.slice(at, at + BUCKETS_PER_MESSAGE).map(bucketOf), drop: [], isCopy: true }));
  }
  return Promise.allSettled(messages.map((message) => storage.broadcast(CHANNEL, message)));
}
