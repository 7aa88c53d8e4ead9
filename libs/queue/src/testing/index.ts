export { ManualClock } from '@orchd/storage/testing';
export { OrchdTesting } from './orchd-testing.js';
export { OrchdTestingModule, type OrchdTestingOptions } from './orchd-testing.module.js';
export { createMockContext, type MockContext, type MockContextOverrides } from './mock-context.js';
export type { EnqueuedJob } from './watched-storage.js';
