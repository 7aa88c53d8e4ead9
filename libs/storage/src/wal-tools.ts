/*
 * The entry point for the offline tools: verify, dump and salvage. It is separate from `index.ts`, which loads Nest, because a log must be
 * readable even if nothing else works.
 */
export { OrchdError } from './contract/errors.js';
export { dump, fieldsOf, salvage, verify, type BadPlace, type LogVerdict, type Loss, type WholeBatch } from './adapters/wal/wal-tools.js';
