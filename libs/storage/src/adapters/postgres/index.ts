export { migrationScript } from './schema/migration-script.js';
export { migrateSchema } from './schema/migrations.js';
export { postgres, PostgresStorageAdapter } from './postgres.adapter.js';
export type { PostgresDurability } from '../../settings/storage.settings.js';
export type { PostgresPassword, PostgresStorageOptions, SchemaMigration } from './postgres-options.js';
