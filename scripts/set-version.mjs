// node scripts/set-version.mjs VERSION writes the version into every file that states it. `npm version` would miss the ranges between the packages.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { root } from './run.mjs';

/** For each file, the text that precedes the version. */
const PREFIXES = {
  'README.md': 'orchd-',
  'deploy/orchd.yaml': 'orchd:',
  'docs/openapi.json': '"version": "',
  'libs/queue/src/version.ts': "'",
};

const [version = ''] = process.argv.slice(2);
if (!/^\d+\.\d+\.\d+(-[a-z\d.]+)?$/.test(version)) {
  console.error(`The version must look like 1.2.3 or 1.2.3-rc.1, but is "${version}".`);
  process.exit(1);
}

process.chdir(root);
const old = JSON.parse(readFileSync('package.json', 'utf8')).version;

for (const [file, prefix] of Object.entries(PREFIXES))
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll(prefix + old, prefix + version));

const manifests = execFileSync('git', ['ls-files', '*package.json', 'package-lock.json'], { encoding: 'utf8' });
for (const file of manifests.trim().split('\n')) {
  const text = readFileSync(file, 'utf8');
  if (!text.includes(old)) continue;
  const manifest = JSON.parse(text, (name, value) => (/^(orchd$|@orchd\/)/.test(name) ? value.replace(old, version) : value));
  // In the lockfile, a dependency may have the same version by chance.
  const workspaces = Object.entries(manifest.packages ?? {}).flatMap(([path, entry]) => (path.includes('node_modules') ? [] : entry));
  for (const entry of [manifest, ...workspaces]) if (entry.version === old) entry.version = version;
  writeFileSync(file, `${JSON.stringify(manifest, null, 2)}\n`);
}

if (!version.includes('-')) writeFileSync('CHANGELOG.md', withHeading(readFileSync('CHANGELOG.md', 'utf8')));

function withHeading(changelog) {
  return changelog.replace(/^## (.+)$/m, (heading, newest) => {
    if (newest === 'Unreleased' || newest === version) return `## ${version}`;
    // A patch always fixes something, which only its author can describe.
    if (!version.endsWith('.0')) return heading;
    console.warn(`CHANGELOG.md has no "Unreleased" section, so it now says that ${version} behaves like ${newest}.`);
    return `## ${version}\n\nThis version behaves like ${newest}.\n\n${heading}`;
  });
}
