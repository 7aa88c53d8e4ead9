// node scripts/published-readme.mjs rewrites the README for a release, so that it installs orchd from the registry. It is safe to repeat.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.mjs';

const UNPUBLISHED = /<!-- unpublished -->[^]*<!-- \/unpublished -->/;
const STARTED_IN_A_CLONE = /^( {4}ORCHD_.* )npm start$/gm;
const PUBLISHED = `It needs Node 26 or newer. In your project, run:

    npm install orchd   # Or: pnpm add orchd, yarn add orchd

In a clone of the repository, \`npm run demo\` runs a demo, and \`npm test\` runs the main tests.`;

const file = join(root, 'README.md');
writeFileSync(file, readFileSync(file, 'utf8').replace(UNPUBLISHED, PUBLISHED).replace(STARTED_IN_A_CLONE, '$1npx orchd'));
