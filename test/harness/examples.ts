import { transformFileSync } from '@swc/core';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const CACHE = join(ROOT, 'node_modules/.cache');

/** Copies an example that runs without a build. Node strips no types below `node_modules`, so the copy only links to that directory. */
export function copyExample(example: string): string {
  const folder = mkdtempSync(join(tmpdir(), `orchd-${example}-`));
  for (const name of ['package.json', 'public', 'src'])
    cpSync(join(ROOT, 'examples', example, name), join(folder, name), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  return folder;
}

/** Compiles an example without checking its types, which `npm run types` does. The result imports the built `orchd` package. */
export function compileExample(example: string): string {
  const source = join(ROOT, 'examples', example);
  mkdirSync(CACHE, { recursive: true });
  const folder = mkdtempSync(join(CACHE, `${example}-`));
  for (const name of ['package.json', 'public']) cpSync(join(source, name), join(folder, name), { recursive: true });
  for (const name of readdirSync(join(source, 'src'), { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'))) {
    const { code } = transformFileSync(join(source, 'src', name), {
      jsc: { parser: { syntax: 'typescript', decorators: true }, transform: { decoratorMetadata: true }, target: 'es2022' },
      swcrc: false,
    });
    const target = join(folder, 'dist', name.replace(/\.ts$/, '.js'));
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, code);
  }
  return folder;
}
