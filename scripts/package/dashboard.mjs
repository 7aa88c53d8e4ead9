// Writes dist/dashboard: the static files of the dashboard, and its script as one bundle.
import { build } from 'esbuild';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../run.mjs';

const SOURCE = 'libs/api/dashboard';

export async function bundleDashboard() {
  cpSync(join(root, SOURCE, 'static'), join(root, 'dist/dashboard'), { recursive: true });
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [`${SOURCE}/main.ts`],
    outdir: 'dist/dashboard',
    bundle: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    minify: true,
    metafile: true,
    legalComments: 'none', // They are collected in licences.txt.
    logLevel: 'warning',
  });
  return Object.keys(metafile.inputs);
}
