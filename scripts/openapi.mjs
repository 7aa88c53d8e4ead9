// Generates docs/openapi.json from the controllers and DTOs of libs/api. With --check, it fails if the file is stale and writes nothing.
import { build } from 'esbuild';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { format, resolveConfig } from 'prettier';
import { root } from './run.mjs';

const target = join(root, 'docs/openapi.json');

// The generator is bundled from source, so that the result does not depend on the state of the last build.
const bundle = join(root, `node_modules/.cache/openapi/${process.pid}.mjs`);
await build({
  entryPoints: [join(root, 'scripts/openapi/document.ts')],
  tsconfig: join(root, 'tsconfig.json'),
  outfile: bundle,
  bundle: true,
  packages: 'external',
  format: 'esm',
  platform: 'node',
  keepNames: true,
  logLevel: 'error',
});
const { generateDocument } = await import(pathToFileURL(bundle).href).finally(() => rmSync(bundle));
const text = await format(JSON.stringify(generateDocument(root)), { ...(await resolveConfig(target)), filepath: target });

if (!process.argv.includes('--check')) {
  writeFileSync(target, text);
} else if (text !== readFileSync(target, 'utf8')) {
  console.error('docs/openapi.json is stale. Run `npm run openapi` and commit the result.');
  process.exitCode = 1;
}
