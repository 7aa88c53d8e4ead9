import type { Logger } from '@nestjs/common';
import type { HandlerRegistry } from '@orchd/queue';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { abbreviatedList } from '../cli/text.js';
import { readHandlerFolder } from './handler-folder.js';
import { BUILT_IN_PAYLOADS } from './payload-rules.js';
import { readDeclaration, type Declaration } from './read-declaration.js';

const MAX_LISTED_FILES = 20;

/**
 * Registers the modules in the `--handlers` directory, and resolves with their types. Each module exports `type`, `handle` and optionally
 * `options`, and runs in threads by default. A broken module is logged as an error and does not affect the others.
 */
export async function registerUserHandlers(folder: string, registry: HandlerRegistry, log: Logger): Promise<string[]> {
  const { modules: names, skipped } = await readHandlerFolder(folder);
  if (skipped.length > 0) log.warn(`skipped in ${folder}: ${abbreviatedList(skipped, MAX_LISTED_FILES)}`);
  if (names.length === 0) log.warn(`${folder} contains no handlers: no file name ends in .js, .mjs or .cjs`);
  const modules = names.map((name) => pathToFileURL(join(resolve(folder), name)));
  const read = await readAll(modules);
  const types: string[] = [];
  names.forEach((name, i) => {
    try {
      const outcome = read[i]!;
      if (outcome.status === 'rejected') throw outcome.reason;
      const { type, options } = outcome.value;
      if (BUILT_IN_PAYLOADS.checks.has(type)) throw new Error(`'${type}' is a built-in type`);
      registry.register(type, modules[i]!, options);
      types.push(type);
    } catch (error) {
      log.error(`handler module ${name} is not used: ${error instanceof Error ? error.message : String(error)}`);
    }
  });
  if (types.length > 0) log.log(`handlers in ${folder}: ${types.join(', ')}`);
  return types;
}

/** Loads one module per core at a time, so that waiting for a core does not count against a module's time limit. */
async function readAll(modules: readonly URL[]): Promise<PromiseSettledResult<Declaration>[]> {
  const read: PromiseSettledResult<Declaration>[] = [];
  const rest = modules.entries();
  const reader = async (): Promise<void> => {
    for (const [i, module] of rest) read[i] = (await Promise.allSettled([readDeclaration(module)]))[0];
  };
  await Promise.all(Array.from({ length: availableParallelism() }, reader));
  return read;
}
