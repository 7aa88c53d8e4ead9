export * from './journal.js';
export { LocalStorageAdapter, type LocalStorageOptions } from './local.adapter.js';
