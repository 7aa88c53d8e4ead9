import { HandlerRegistry } from '../../../libs/queue/dist/handler/handler.registry.js';
import { WorkerPool } from '../../../libs/queue/dist/worker-pool/worker-pool.js';
import { MemoryStorageAdapter } from '../../../libs/storage/dist/adapters/memory/index.js';

/** Starts a pool on the memory storage, with one module as the handler of the type `job`. */
export async function poolOf(module, { handler = {}, ...options } = {}) {
  const storage = new MemoryStorageAdapter();
  await storage.open();
  const registry = new HandlerRegistry();
  registry.register('job', module, handler);
  const pool = new WorkerPool(storage, registry, { shutdownGraceMs: 0, ...options });
  pool.start();
  return {
    storage,
    pool,
    enqueue: (count, job = {}) =>
      storage.enqueue(Array.from({ length: count }, () => ({ queue: 'default', type: 'job', payload: 'null', ...job }))),
    async close() {
      await pool.stop();
      await storage.close();
    },
  };
}

/** Writes a short module to a file. */
export function moduleFile(name) {
  return new URL(`./handlers/${name}.mjs`, import.meta.url);
}
