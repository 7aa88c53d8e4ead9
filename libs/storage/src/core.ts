// The exports that work without Nest. The queue and `orchd/http` import them as `@orchd/storage/core`.
export * from './contract/index.js';
export { createStorage } from './storage.factory.js';
export type { Credentials, ExpiringCredentials } from './login/login-source.js';
export type { PostgresDurability, StorageKind, StorageSettings } from './settings/storage.settings.js';
