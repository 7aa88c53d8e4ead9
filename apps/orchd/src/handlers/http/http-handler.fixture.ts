import type { Job, WorkflowContext } from '@orchd/queue';
import type { Queue } from '@orchd/queue/standalone';
import type { HttpHost } from '../../config/settings.js';
import { HttpHandler } from './http.handler.js';

/** Returns the `http` handler for a queue that is created afterwards. */
export function httpHandler(queueOf: () => Queue, allowed: readonly HttpHost[], timeoutMs?: number) {
  return (job: Job, ctx: WorkflowContext): Promise<unknown> => {
    const queue = queueOf();
    return new HttpHandler(queue.internals.storage, queue, allowed, timeoutMs).handle(job, ctx);
  };
}
