// npm run check runs what must pass before a commit, two steps at a time and the longest first.
// `--static` skips the build and the unit tests, which CI runs separately.
import { ensure } from './ensure.mjs';
import { jest } from './jest/run-jest.mjs';
import { report, step } from './run.mjs';

const CONCURRENCY = 2;

const script = (name) => () => step(name, 'npm', ['run', '--silent', name], { quiet: true });

const isStatic = process.argv.includes('--static');
const waiting = [
  ...(isStatic ? [] : [() => jest('unit', { quiet: true })]),
  script('lint'),
  script('types'),
  script('docs:api:check'),
  script('arrows'),
  script('deadcode'),
  script('format:check'),
];

if (!isStatic) await ensure();
const started = performance.now();
const failed = [];

async function runSteps() {
  for (let next = waiting.shift(); next; next = waiting.shift()) {
    const result = await next();
    report(result);
    if (!result.ok) failed.push(result.name);
  }
}

await Promise.all(Array.from({ length: CONCURRENCY }, runSteps));
const seconds = ((performance.now() - started) / 1000).toFixed(1);
console.log(failed.length === 0 ? `check passed in ${seconds} s` : `check failed in ${seconds} s: ${failed.join(', ')}`);
process.exit(failed.length === 0 ? 0 : 1);
