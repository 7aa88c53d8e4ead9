// npm run docs:api regenerates docs/api: the API reference, and the API report in which a change to the public API shows up as a diff.
// With `--check` it leaves docs/api unchanged, and fails if the directory is out of date.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ensureInstalled } from '../ensure.mjs';
import { withoutInternalMembers } from '../package/public-types.mjs';
import { root, run } from '../run.mjs';

const DOCS = join(root, 'docs/api');
const WORK = join(root, 'reports/api-docs');
const OUTPUT = join(WORK, 'output');
/** The packages import these entry points, which are not published under these names. */
const INTERNAL = [
  { name: 'orchd/storage/core', path: 'storage/src/core' },
  { name: 'orchd/storage/internal', path: 'storage/src/internal' },
  { name: 'orchd/queue/internal', path: 'queue/src/internal' },
  { name: 'orchd/queue/standalone', path: 'queue/src/standalone/index' },
];

/** Lists the entry points in package.json, each with its import name and its path without an extension. */
function readEntryPoints() {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  return Object.entries(exports)
    .filter(([, file]) => file.endsWith('.js'))
    .map(([path, file]) => ({ name: `orchd${path.slice(1)}`, path: file.replace(/^[.]\/dist\/([^/]+)\/(.*)[.]js$/, '$1/src/$2') }));
}

function writeTsconfig(name, config) {
  writeFileSync(join(WORK, name), JSON.stringify({ extends: join(root, 'tsconfig.base.json'), ...config }));
  return join(WORK, name);
}

/**
 * Emits the declarations from scratch, and returns a tsconfig that reads them. The build's own declarations are not used, because the order
 * of an inferred union depends on which files an incremental build happened to compile.
 */
async function emitDeclarations(entryPoints) {
  const optionsFor = (directory, extension) => ({
    composite: false,
    incremental: false,
    declarationMap: false,
    paths: Object.fromEntries(entryPoints.map(({ name, path }) => [`@${name}`, [join(directory, path + extension)]])),
  });
  const libs = join(root, 'libs');
  const types = join(WORK, 'types');
  const sources = writeTsconfig('tsconfig.emit.json', {
    compilerOptions: { ...optionsFor(libs, '.ts'), rootDir: libs, outDir: types, emitDeclarationOnly: true, noCheck: true },
    files: entryPoints.map(({ path }) => join(libs, `${path}.ts`)),
  });
  await run('declarations', process.execPath, ['node_modules/typescript/bin/tsc', '--project', sources]);
  for (const name of readdirSync(types, { recursive: true }).filter((name) => name.endsWith('.d.ts'))) {
    writeFileSync(join(types, name), withoutInternalMembers(readFileSync(join(types, name), 'utf8')));
  }
  return writeTsconfig('tsconfig.json', { compilerOptions: optionsFor(types, '.d.ts'), include: ['types'] });
}

await ensureInstalled(import.meta.dirname);
const { writeReference } = await import('./reference.mjs');
const { writeReport } = await import('./report.mjs');

rmSync(WORK, { recursive: true, force: true });
mkdirSync(WORK, { recursive: true });
writeFileSync(join(WORK, 'package.json'), '{ "name": "orchd", "type": "module" }');
const entryPoints = readEntryPoints();
const job = { entryPoints, tsconfig: await emitDeclarations([...entryPoints, ...INTERNAL]), types: join(WORK, 'types'), output: OUTPUT };
await writeReference(job);
writeReport(job);

if (!process.argv.includes('--check')) {
  rmSync(DOCS, { recursive: true, force: true });
  cpSync(OUTPUT, DOCS, { recursive: true });
} else if (spawnSync('git', ['--no-pager', 'diff', '--no-index', DOCS, OUTPUT], { stdio: 'inherit' }).status !== 0) {
  console.error('docs/api is out of date. Run `npm run docs:api`, and check the diff of report.api.md for changes that break users.');
  process.exitCode = 1;
}
