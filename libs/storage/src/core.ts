// What the queue and `orchd/http` need to work with a storage, without loading Nest. The published package does not export this entry point.
export * from './contract/index.js';
export { realClock } from './runtime/real-time.js';
export { createStorage } from './storage.factory.js';
export type { Credentials, ExpiringCredentials } from './login/login-source.js';
export type { PostgresDurability, StorageKind, StorageSettings } from './settings/storage.settings.js';
