import type { StorageAdapter } from '@orchd/storage';
import { shownText } from '@orchd/storage/internal';
import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { CommandError } from '../cli/command-error.js';
import { EXIT } from './exit-codes.js';

type Exports = { readonly default?: Exports | Promise<Exports> } | null | undefined;

/** Imports the module that `--storage` specifies, and resolves with its adapter. Rejects with a `CommandError` that gives the cause. */
export async function loadAdapter(path: string): Promise<StorageAdapter> {
  const failure = (problem: string, cause?: unknown): CommandError =>
    new CommandError(EXIT.badSetting, `--storage (ORCHD_STORAGE): ${problem}; got ${shownText(path)}`, { cause });
  if (!existsSync(path)) throw failure(`the file does not exist or cannot be read (the working directory is ${process.cwd()})`);
  const exported = await defaultExport(path).catch((error: unknown) => {
    throw failure(`the module cannot be loaded: ${String(error)}`, error);
  });
  if (isAdapter(exported)) return exported;
  const hint = typeof exported === 'function' ? ' instead of a class or function' : '';
  throw failure(`the module's default export must be a storage adapter${hint}, as in "export default new MyAdapter()"`);
}

/** If TypeScript has compiled a module to CommonJS, its default export is one level deeper. */
async function defaultExport(path: string): Promise<unknown> {
  const outer = await ((await import(pathToFileURL(path).href)) as Exports)?.default;
  return isAdapter(outer) ? outer : (outer?.default ?? outer);
}

/** `instanceof` would fail, because the module and the bundle each have a copy of the base class. */
function isAdapter(value: unknown): value is StorageAdapter {
  const adapter = value as Partial<StorageAdapter> | null | undefined;
  return typeof adapter?.open === 'function' && typeof adapter.claim === 'function' && adapter.capabilities !== undefined;
}
