// dist/{storage,queue,health}: the modules for applications, as CommonJS, file by file. `import` and `require` both take it, so a process has
// one copy of each class, and Jest can load and mock it without flags.
import { transform } from 'esbuild';
import { cpSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { root } from '../run.mjs';

export const MODULES = ['storage', 'queue', 'health', 'api'];
const { exports: EXPORTS } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const CLIENTS = { './storage/redis': ['ioredis'], './storage/postgres': ['pg'] };

export async function convertModules() {
  await Promise.all(MODULES.map(convert));
  cpSync(join(root, 'scripts/package/needs.cjs'), join(root, 'dist/needs.js'));
  writeFileSync(join(root, 'dist/package.json'), '{ "type": "commonjs" }\n');
}

async function convert(name) {
  const { peerDependencies, peerDependenciesMeta = {} } = JSON.parse(readFileSync(join(root, 'libs', name, 'package.json'), 'utf8'));
  const needed = Object.keys(peerDependencies).filter((peer) => !peerDependenciesMeta[peer]?.optional);
  const from = join(root, 'libs', name, 'dist');
  const files = readdirSync(from, { recursive: true }).filter((file) => /[.](js|d[.]ts)$/.test(file));
  await Promise.all(
    files.map(async (file) => {
      const target = join(root, 'dist', name, file);
      // The modules import one another by the name of the one package that they are in now.
      const text = readFileSync(join(from, file), 'utf8')
        .replaceAll(/(['"])@orchd\//g, '$1orchd/')
        .replace(/^\/\/# sourceMappingURL=.*\n?/m, '');
      const output = file.endsWith('.js') ? checkOf(target, name, needed) + (await commonJs(text)) : text;
      mkdirSync(dirname(target), { recursive: true });
      writeFileSync(target, output);
    }),
  );
}

/** The first line of each file that the package exports: is Node new enough, and is all there that it needs? */
function checkOf(file, name, peers) {
  const entry = Object.keys(EXPORTS).find((path) => join(root, EXPORTS[path]) === file);
  if (entry === undefined) return '';
  // The adapters and tools of the storage work without Nest.
  const packages = name === 'storage' && entry !== './storage' ? (CLIENTS[entry] ?? []) : peers;
  const needs = relative(dirname(file), join(root, 'dist/needs.js')).replaceAll(sep, '/');
  return `require('${needs}')('orchd${entry.slice(1)}', ${JSON.stringify(packages)});\n`;
}

async function commonJs(text) {
  const { code } = await transform(text, {
    format: 'cjs',
    platform: 'node',
    target: 'node20',
    keepNames: true,
    // Jest refuses `import()`. Only a module that is not ours, known by its URL, needs it: threads load it, and they run outside of Jest.
    supported: { 'dynamic-import': /\bimport\((?!['"])/.test(text) },
    define: { 'import.meta.url': 'fileUrl' },
    banner: text.includes('import.meta.url') ? "const fileUrl = require('node:url').pathToFileURL(__filename).href;" : '',
  });
  return code;
}
