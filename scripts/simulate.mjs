// npm run simulate [-- --seed S --rounds N] runs a queue through random operations and crashes on a simulated disk.
// Each round is determined by its seed, which is printed if the round fails.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { ensure } from './ensure.mjs';
import { commandLine, root } from './run.mjs';

const { values } = parseArgs({ options: { seed: { type: 'string', default: '1' }, rounds: { type: 'string', default: '2000' } } });
for (const [name, value] of Object.entries(values)) {
  if (/^\d{1,9}$/.test(value)) continue;
  console.error(`--${name} must be a whole number, not ${JSON.stringify(value)}`);
  process.exit(78);
}
await ensure();
const jest = ['run', '--silent', 'jest', '--', '--selectProjects', 'e2e', '--testPathPatterns', 'simulation'];
const env = { ...process.env, ORCHD_SIM_SEED: values.seed, ORCHD_SIM_ROUNDS: values.rounds };
process.exit(spawnSync(...commandLine('npm', jest), { cwd: root, env, stdio: 'inherit' }).status ?? 1);
