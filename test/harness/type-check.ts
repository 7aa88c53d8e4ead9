import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const NODE_MODULES = join(import.meta.dirname, '../../node_modules');
const COMPILER = join(NODE_MODULES, 'typescript-7/bin/tsc');
const OPTIONS = {
  module: 'nodenext',
  target: 'es2022',
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  experimentalDecorators: true,
  types: ['node'],
};
/** Captures the file, the line and the message, which can continue on indented lines. */
const LOCATED_ERROR = /^(.+?)\((\d+),\d+\): error TS\d+: (.*(?:\r?\n .*)*)/gm;

/**
 * Type-checks the sources of modules and returns the errors. The modules see the packages as an application does. Throws if the compiler fails
 * without locating an error, because an empty list would pass for a success.
 */
export function typeErrors(...modules: readonly string[]): string[] {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'orchd-types-')));
  try {
    symlinkSync(NODE_MODULES, join(directory, 'node_modules'), 'junction');
    modules.forEach((source, i) => writeFileSync(join(directory, `module-${i}.mts`), source));
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions: OPTIONS }));
    return compile(directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function compile(directory: string): string[] {
  const { status, signal, error, stdout, stderr } = spawnSync(process.execPath, [COMPILER, '--pretty', 'false'], {
    cwd: directory,
    encoding: 'utf8',
  });
  if (error) throw error;
  const errors = Array.from(stdout.matchAll(LOCATED_ERROR), ([, file, line, message]) => {
    const source = readFileSync(resolve(directory, file!), 'utf8').split('\n')[Number(line) - 1];
    return `${message!.replaceAll(/\r?\n/g, ' ')} in: ${source?.trim()}`;
  });
  if (status !== 0 && errors.length === 0) throw new Error(`the compiler failed (${signal ?? status}): ${stdout}${stderr}`);
  return errors;
}
