import type { StorageCapabilities } from '../../contract/index.js';

/** The capabilities that depend neither on the server nor on the user's privileges. */
export const CAPABILITIES: Omit<StorageCapabilities, 'durability' | 'records'> = {
  kind: 'postgres',
  shared: true,
  persistent: true,
  transactions: true,
  types: true,
  newestFirst: true,
  lastEndedFirst: true,
  promotes: true,
  earlierErrors: true,
  meta: true,
  schedules: true,
  groups: true,
  unique: true,
  children: true,
  steps: true,
  retention: true,
  edits: true,
  filters: true,
  timedPauses: true,
  deathNotices: true,
  owners: true,
  manySchedules: true,
  broadcasts: true,
};
