import type { StorageCapabilities } from '../../contract/index.js';

/** The optional parts of the contract that the Redis storage implements. */
export const FEATURES = {
  types: true,
  newestFirst: true,
  lastEndedFirst: true,
  promotes: true,
  earlierErrors: true,
  meta: true,
  schedules: true,
  steps: true,
  groups: true,
  unique: true,
  children: true,
  retention: true,
  edits: true,
  filters: true,
  timedPauses: true,
  deathNotices: true,
  owners: true,
  manySchedules: true,
  records: true,
  broadcasts: true,
} satisfies Partial<StorageCapabilities>;
