// Lets an enqueue recognize that it was called by the job that holds its unique key.
import { AsyncLocalStorage } from 'node:async_hooks';
import type { JobRecord } from '@orchd/storage';

const holder = new AsyncLocalStorage<string>();
let running = 0;

/** Runs a job's handler. Only a job that holds a key while it runs is tracked, because before Node 24 that slows down every promise. */
export function asKeyHolder(job: JobRecord, run: () => unknown): unknown {
  return job.unique?.until === 'finished' ? track(job.id, run) : run();
}

export function isCalledByHolder(id: string): boolean {
  return holder.getStore() === id;
}

async function track(id: string, run: () => unknown): Promise<unknown> {
  running++;
  try {
    return await holder.run(id, run);
  } finally {
    if (--running === 0) holder.disable();
  }
}
