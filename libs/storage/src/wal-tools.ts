/*
 * The entry point for the tools of the write-ahead log: backup, verify, dump and salvage. It is separate from `index.ts`, which loads Nest, because a log must be
 * readable even if nothing else works.
 */
export { OrchdError } from './contract/errors.js';
export { backup, dump, fieldsOf, salvage, verify } from './adapters/wal/wal-tools.js';
export type { BackupReport, BadPlace, LogVerdict, Loss, WholeBatch } from './adapters/wal/wal-tools.js';
