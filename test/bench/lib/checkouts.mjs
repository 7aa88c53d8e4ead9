import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

export const ROOT = join(import.meta.dirname, '../../..');

/** The root of another built checkout of orchd, which some benchmarks measure in the same run. */
export const BASELINE = process.env.BENCH_BASELINE ? resolve(process.env.BENCH_BASELINE) : undefined;

/** Imports one of orchd's packages from a built checkout. */
export function loadPackage(name, checkout = ROOT) {
  return import(pathToFileURL(createRequire(join(checkout, 'package.json')).resolve(name)));
}

/** Identifies the code of a checkout, as in `version 0.4.0 (f4bfb7b)`. Without Git history, it returns only the version. */
export function revisionOf(checkout) {
  const git = (...args) => spawnSync('git', args, { cwd: checkout, encoding: 'utf8' }).stdout?.trim();
  const commit = git('rev-parse', 'HEAD')?.slice(0, 7);
  const version = `version ${JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).version}`;
  if (!commit) return version;
  return `${version} (${commit}${git('status', '--porcelain', 'apps', 'libs', 'test/bench') ? ', with uncommitted changes' : ''})`;
}
