// Runs `npm audit` on the bundled packages of a built workspace, because a user's own audit cannot see them. `npm audit --omit=dev` would
// miss some, such as those of the dashboard. Arguments are passed on to npm.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root, run } from './run.mjs';

const { components } = JSON.parse(readFileSync(join(root, 'dist/service/bom.cdx.json'), 'utf8'));

// Each package gets an alias, because the bundle can contain several versions of it.
const dependencies = {};
const packages = { '': { dependencies } };
for (const { name, version } of components) {
  dependencies[`${name}-${version}`] = `npm:${name}@${version}`;
  packages[`node_modules/${name}-${version}`] = { name, version };
}

const project = join(root, 'reports/bundle');
mkdirSync(project, { recursive: true });
writeFileSync(join(project, 'package.json'), JSON.stringify({ dependencies }));
writeFileSync(join(project, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages }));
await run('audit', 'npm', ['audit', `--prefix=${project}`, ...process.argv.slice(2)]);
