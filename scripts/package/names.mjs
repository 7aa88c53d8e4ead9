// Writes dist/names: the alias packages `@orchd/storage`, `@orchd/queue` and `@orchd/health`, which npm links next to `orchd`. They only
// re-export, so `@orchd/queue` and `orchd/queue` provide the same classes.
//
// After a tarball install, `npm ls` resolves their `file:` paths relative to the tarball, and would report the links as invalid.
// `acceptDependencies` in package.json prevents that.
//
// When npm replaces orchd, it keeps the links that still look valid, and then crashes because their targets are gone. The paths and
// `acceptDependencies` therefore contain the version, so that npm replaces the links too.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '../run.mjs';
import { MODULES } from './modules.mjs';

export function writeNames() {
  const { version, license, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  for (const name of MODULES) {
    const paths = Object.keys(exports).filter((path) => path === `./${name}` || path.startsWith(`./${name}/`));
    const files = paths.map((path) => [path.replace(`./${name}`, '.'), `${path.slice(name.length + 3) || 'index'}`]);
    const write = (file, text) => {
      const target = join(root, 'dist/names', version, name, file);
      mkdirSync(dirname(target), { recursive: true });
      writeFileSync(target, text);
    };
    for (const [path, file] of files) {
      const source = `'orchd/${name}${path.slice(1)}'`;
      write(`${file}.js`, `module.exports = require(${source});\n`);
      write(`${file}.d.ts`, `export * from ${source};\n`);
    }
    const manifest = {
      name: `@orchd/${name}`,
      version,
      description: `An alias of orchd/${name}.`,
      license,
      exports: { ...Object.fromEntries(files.map(([path, file]) => [path, `./${file}.js`])), './package.json': './package.json' },
      peerDependencies: { orchd: `^${version}` },
    };
    write('package.json', `${JSON.stringify(manifest, null, 2)}\n`);
  }
}
