export * from './contract/index.js';
export type { Credentials, ExpiringCredentials } from './login/login-source.js';
export type { PostgresDurability, StorageKind, StorageSettings } from './settings/storage.settings.js';
export { createStorage } from './storage.factory.js';
export { StorageModule, type StorageModuleOptions } from './storage.module.js';
