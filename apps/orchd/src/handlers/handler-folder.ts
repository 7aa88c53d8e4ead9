import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { EXIT } from '../life-cycle/exit-codes.js';
import { StartFailure } from '../life-cycle/start-failure.js';

const MODULE = /[.](js|mjs|cjs)$/;
const TYPESCRIPT = /[.][cm]?tsx?$/;
/** These files accompany modules, but are not modules. */
const COMPANION = /[.](d[.][cm]?ts|map|json)$/i;
const HIDDEN = /^[._]|^node_modules$/;

export interface HandlerFolder {
  /** The sorted names of the files to load. */
  readonly modules: readonly string[];
  /** The entries that look like handlers but are not loaded, each with the reason. */
  readonly skipped: readonly string[];
}

/** Finds the handler modules in the `--handlers` directory. */
export async function readHandlerFolder(folder: string): Promise<HandlerFolder> {
  const names = await namesIn(folder);
  const modules = names.filter((name) => MODULE.test(name));
  const others = names.filter((name) => !MODULE.test(name) && !COMPANION.test(name));
  const reasons = await Promise.all(others.map((name) => skipReason(folder, name)));
  return { modules, skipped: others.flatMap((name, i) => (reasons[i] === null ? [] : [`${name} (${reasons[i]})`])) };
}

async function namesIn(folder: string): Promise<string[]> {
  try {
    return (await readdir(folder)).filter((name) => !HIDDEN.test(name)).sort();
  } catch (error) {
    const reason = (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'it does not exist' : (error as Error).message;
    throw new StartFailure(EXIT.badSetting, `cannot read the directory ${folder} (--handlers): ${reason}`, { cause: error });
  }
}

/** Returns null for an entry that is clearly not a handler, such as a README. */
async function skipReason(folder: string, name: string): Promise<string | null> {
  if (TYPESCRIPT.test(name)) return 'TypeScript: compile it first';
  if (MODULE.test(name.toLowerCase())) return 'its extension must be lowercase';
  if (/[.][cm]?[jt]sx?(\W|$)/i.test(name)) return 'its name must end in .js, .mjs or .cjs';
  const inside = await readdir(join(folder, name)).catch(() => []);
  return inside.some((file) => MODULE.test(file) || TYPESCRIPT.test(file)) ? 'subdirectories are not searched' : null;
}
