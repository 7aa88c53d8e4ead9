// Only exports that need Nest belong here. All others belong in core.ts.
export * from './core.js';
export { StorageModule, type StorageModuleOptions } from './storage.module.js';
