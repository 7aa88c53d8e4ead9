// The entry point `orchd/testing`. Nothing that this file imports may load Nest.
export { ManualClock } from '@orchd/storage/testing';
export { createTestQueue, type TestQueue, type TestQueueOptions } from './create-test-queue.js';
export { createMockContext, type MockContext, type MockContextOverrides } from './mock-context.js';
export type { EnqueuedJob } from './watched-storage.js';
