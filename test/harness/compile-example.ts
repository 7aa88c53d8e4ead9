import { transformFileSync } from '@swc/core';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const CACHE = join(ROOT, 'node_modules/.cache');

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
