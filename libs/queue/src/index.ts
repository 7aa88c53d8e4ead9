// Only exports that need Nest belong here. All others belong in core.ts, so that the root of the package has them too.
export * from './core.js';
export * from './nest/decorators.js';
export type { JobHandlerOptions } from './handler/handler.js';
export { QueueModule, type QueueFeature } from './queue.module.js';
export { WorkerPoolModule } from './worker-pool.module.js';
