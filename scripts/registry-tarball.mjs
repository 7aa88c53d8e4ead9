// node scripts/registry-tarball.mjs TARBALL DIRECTORY converts the tarball of `npm pack` into the one for a registry (ADR 0076).
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { commandLine } from './run.mjs';

const UNPUBLISHED = /<!-- unpublished -->[^]*<!-- \/unpublished -->/;
const STARTED_IN_A_CLONE = /^( {4}ORCHD_.* )npm start$/gm;
const PUBLISHED = `It needs Node 20.19 or newer. In your project, run:

    npm install orchd   # Or: pnpm add orchd, yarn add orchd

In a clone of the repository, \`npm run demo\` runs a demo, and \`npm test\` runs the main tests.`;

function withoutAliases(text) {
  const manifest = JSON.parse(text);
  if (!manifest.repository) throw new Error('package.json needs "repository", or the registry cannot resolve the links of the README');
  for (const name of Object.keys(manifest.acceptDependencies)) delete manifest.optionalDependencies[name];
  delete manifest.acceptDependencies;
  return `${JSON.stringify(manifest, null, 2)}\n`;
}

const paths = process.argv.slice(2).map((path) => resolve(path));
const [tarball, destination] = paths;
const cwd = mkdtempSync(join(tmpdir(), 'orchd-registry-'));
const edit = (file, change) => writeFileSync(join(cwd, file), change(readFileSync(join(cwd, file), 'utf8')));
try {
  if (paths.length !== 2) throw new Error('Usage: node scripts/registry-tarball.mjs TARBALL DIRECTORY');
  execFileSync('tar', ['-xzf', '-', '--strip-components=1'], { cwd, input: readFileSync(tarball) });
  edit('package.json', withoutAliases);
  edit('README.md', (text) => text.replace(UNPUBLISHED, PUBLISHED).replace(STARTED_IN_A_CLONE, '$1npx orchd'));
  rmSync(join(cwd, 'dist/names'), { recursive: true, force: true });
  mkdirSync(destination, { recursive: true });
  execFileSync(...commandLine('npm', ['pack', '--ignore-scripts', '--loglevel=warn', '--pack-destination', destination]), {
    cwd,
    stdio: 'inherit',
  });
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
} finally {
  rmSync(cwd, { recursive: true });
}
