// One suite as a step; its numbers are written to reports/<as>.json, which .ci/run adds up.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { root, step } from './run.mjs';

/** Jest's projects in each, and how many files run at a time on two cores. Many of them wait for servers and processes. */
const SUITES = {
  unit: { projects: ['unit'], workers: 3 },
  e2e: { projects: ['e2e', 'e2e-redis'], workers: 3 },
  install: { projects: ['install'], workers: 2 },
};

export function jest(suite, { as = suite, quiet = false } = {}) {
  const file = join(root, 'reports', `${as}.json`);
  mkdirSync(join(root, 'reports'), { recursive: true });
  rmSync(file, { force: true }); // an old one must not speak for a run that died
  const { projects, workers } = SUITES[suite];
  const args = ['run', '--silent', 'jest', '--', '--selectProjects', ...projects, `--maxWorkers=${workers}`];
  return step(as, 'npm', [...args, '--json', `--outputFile=${file}`], { quiet });
}
