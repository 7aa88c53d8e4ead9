// A plugin for the Nest CLI, which compiles only one project and would otherwise run the service with an outdated build of the libraries.
// nest-cli.json gives its path relative to node_modules, where the CLI looks for plugins.
import { existsSync, readFileSync, watch } from 'node:fs';
import { dirname, join } from 'node:path';
import { digestOf, digestOfCompiledLibs, filesIn, LIBS_STAMP } from './build-stamp.mjs';

const ADVICE = 'The build of libs is out of date, and the Nest CLI compiles only one project. Run `npm run build`, then run nest again.';

const isStale = () => !existsSync(LIBS_STAMP) || readFileSync(LIBS_STAMP, 'utf8') !== digestOf(['libs']) + digestOfCompiledLibs();

if (isStale()) {
  console.error(ADVICE);
  process.exit(1);
}

// Watch mode does not notice an edit in libs. A recursive watcher would include dist, which the build deletes.
let hasChanged = false;
const sources = new Set(filesIn('libs'));
for (const directory of new Set(Array.from(sources, (file) => dirname(file)))) {
  watch(directory, { persistent: false }, (_event, name) => {
    if (hasChanged || !sources.has(join(directory, name ?? ''))) return;
    hasChanged = true;
    console.error(ADVICE);
  });
}

/** The CLI calls this for every compilation. Watch mode has just cleared the screen, so the advice is repeated. */
export function before() {
  if (hasChanged && isStale()) console.error(ADVICE);
  return () => (sourceFile) => sourceFile;
}
