import { SqliteStorageAdapter } from './sqlite.adapter.js';

export default new SqliteStorageAdapter({ path: process.env.SQLITE_PATH ?? 'jobs.db' });
