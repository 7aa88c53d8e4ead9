import { HandlerRegistry, QueueService } from '@orchd/queue';
import { createStorage } from '@orchd/storage';

export const TYPE = 'benchmark';

/** A typical payload with some ids and a few words. It is about 100 bytes as JSON. */
export function payload(n) {
  return { to: `customer-${n}@example.org`, template: 'order-confirmed', locale: 'en', order: 1_000_000 + n, urgent: false };
}

/** Opens a storage and a queue, using only the public packages. */
export async function openQueue(settings) {
  const storage = await createStorage({ warn: (message, details) => console.error(message, details), ...settings });
  await storage.open();
  const registry = new HandlerRegistry();
  return { storage, registry, queue: new QueueService(storage, registry) };
}

const BATCH = 1000;

/** Enqueues the given number of jobs. */
export async function preload(queue, jobs, name = 'default') {
  for (let n = 0; n < jobs; n += BATCH) {
    const size = Math.min(BATCH, jobs - n);
    await queue.enqueueMany(Array.from({ length: size }, (_, i) => ({ queue: name, type: TYPE, payload: payload(n + i) })));
  }
}
