// The published package.json has no workspace fields. It has no scripts either, because npm would ask every user to approve them.
import { copyFileSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '../run.mjs';

const file = join(root, 'package.json');
const original = join(root, 'node_modules/.cache/orchd/package.json');

export function strip() {
  const manifest = JSON.parse(readFileSync(file, 'utf8'));
  if (manifest.scripts === undefined) return;
  mkdirSync(dirname(original), { recursive: true });
  copyFileSync(file, original);
  for (const field of ['scripts', 'workspaces', 'devDependencies', 'overrides', 'scarfSettings']) delete manifest[field];
  writeFileSync(file, `${JSON.stringify(manifest, null, 2)}\n`);
}

export function restore() {
  renameSync(original, file);
}
