export {
  checkNewJob,
  DEDUPE_KEY_MAX,
  ID_PATTERN,
  QUEUE_PATTERN,
  refuseUnknownOptions,
  tooManySchedules,
  TYPE_PATTERN,
} from './arguments.js';
export { DEFAULT_BACKOFF, backoffDelayMs } from './backoff.js';
export { sumBacklogs, type Backlog } from './backlog.js';
export { MAX_TIMER_MS, systemClock, type Clock } from './clock.js';
export { InvalidArgumentError, OrchdError, hasCode, type ErrorCode } from './errors.js';
export { endCursorText, readEndCursor, type EndCursor } from './end-cursor.js';
export * from './job-record.js';
export * from './job-transfer.js';
export * from './queue-states.js';
export { StorageAdapter } from './storage-adapter.js';
export * from './storage-types.js';
