import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import { extractRelease, HISTORY, LAST_RELEASE, PATHS } from '../../harness/releases.ts';
import { ROOT } from '../lib/checkouts.mjs';

/**
 * Returns the contenders `current` and, if the clone has its commit, `released`. Both are bundled from their sources in the same way.
 * The bundles of the tests would be unfair to the release, because they set the name of each closure at run time.
 */
export function buildVersions(folder) {
  if (!HISTORY.met) return { current: { name: 'orchd', library: 'orchd' } };
  extractRelease(folder, ['libs/storage/src', 'libs/queue/src']);
  const build = (name, root) => {
    const outfile = join(folder, `${name}.mjs`);
    buildSync({
      absWorkingDir: root,
      entryPoints: ['libs/queue/src/standalone/index.ts'],
      tsconfigRaw: { compilerOptions: { baseUrl: root, paths: PATHS } },
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
      outfile,
    });
    if (/(from |import\()"@orchd\//.test(readFileSync(outfile, 'utf8'))) throw new Error(`${name} imports code from outside its bundle`);
    return { name, library: 'orchd', options: { bundle: pathToFileURL(outfile).href } };
  };
  return { current: build('orchd', ROOT), released: build(`orchd ${LAST_RELEASE}`, folder) };
}
