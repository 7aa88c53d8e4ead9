// A file's name decides whether `npm test` runs it. `.ci/run` leaves out the `install` project and the tests of the conformance kit itself,
// and `npm run test:all` runs every file.

/** Matches `*.slow.spec.ts`, and every end-to-end file except `*.smoke.e2e-spec.ts`. */
export const SLOW = /[.]slow[.]spec[.]ts$|(?<![.]smoke)[.]e2e-spec[.]ts$/;

const QUICK_ONLY = `--testPathIgnorePatterns=${SLOW.source}`;
const WITHOUT_KIT_TESTS = '--testPathIgnorePatterns=/kit-(goes-red|stays-green)[.]';

/** Jest never frees the modules of a finished file, so a worker is replaced once it has grown. */
const RECYCLE = '--workerIdleMemoryLimit=1GB';

/** Jest's arguments for each suite. Most tests wait for servers and processes, so there are more workers than the two cores of CI. */
export const SUITES = {
  unit: ['--selectProjects', 'unit', QUICK_ONLY, '--maxWorkers=3', RECYCLE],
  quick: ['--selectProjects', 'unit', 'e2e', QUICK_ONLY, '--maxWorkers=3', RECYCLE],
  ci: ['--ignoreProjects', 'install', WITHOUT_KIT_TESTS, '--maxWorkers=4', RECYCLE],
  all: ['--maxWorkers=4', RECYCLE],
};
