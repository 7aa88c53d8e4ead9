// Runs a step as a child process, and reports its outcome in one line.
import { spawn, spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The root of the workspace, which is the working directory of every step. */
export const root = dirname(dirname(fileURLToPath(import.meta.url)));

const IS_WINDOWS = process.platform === 'win32';
const EXIT_CODES = { SIGINT: 130, SIGTERM: 143 };
/** The signal that stopped this process. No further step starts after it. */
let stoppedBy = null;

/** A step that runs longer is considered hung. It is killed together with its children, and fails. */
const HANG_LIMIT_MS = 3 * 3_600_000;

/** On Windows, `npm` is a batch file. Only a shell can start it, and a shell would split the arguments, so Node runs npm's script instead. */
export function commandLine(command, args) {
  if (command !== 'npm' || !IS_WINDOWS) return [command, args];
  const caller = process.env.npm_execpath;
  const npm = caller?.endsWith('npm-cli.js') ? caller : join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js');
  return [process.execPath, [npm, ...args]];
}

/**
 * Resolves with `{ name, ok, seconds, output }` when the step has finished, and never rejects. After a signal, this process exits instead.
 * With `quiet`, the output is collected in `output` instead of being printed.
 */
export function step(name, command, args, { quiet = false, env = {}, hangLimitMs = HANG_LIMIT_MS } = {}) {
  const started = performance.now();
  return new Promise((resolve) => {
    const child = spawn(...commandLine(command, args), {
      cwd: root,
      env: { ...process.env, ...env },
      stdio: ['ignore', quiet ? 'pipe' : 'inherit', quiet ? 'pipe' : 'inherit'],
      detached: !IS_WINDOWS, // Windows has no process groups, and would open a console window.
    });
    const chunks = [];
    child.stdout?.on('data', (chunk) => chunks.push(chunk));
    child.stderr?.on('data', (chunk) => chunks.push(chunk));

    const kill = (signal) => {
      try {
        if (IS_WINDOWS) spawnSync('taskkill', ['/pid', String(child.pid), '/t', '/f']);
        else process.kill(-child.pid, signal);
      } catch {
        // The process group has already exited.
      }
    };
    const forward = (signal) => {
      stoppedBy = signal;
      kill(signal);
    };
    process.once('SIGINT', forward).once('SIGTERM', forward);
    const limit = setTimeout(() => {
      chunks.push(Buffer.from(`${name}: killed, because it was still running after ${hangLimitMs / 60_000} minutes\n`));
      kill('SIGKILL');
    }, hangLimitMs);

    const finish = (ok) => {
      clearTimeout(limit);
      process.off('SIGINT', forward).off('SIGTERM', forward);
      if (stoppedBy) process.exit(EXIT_CODES[stoppedBy]);
      resolve({ name, ok, seconds: (performance.now() - started) / 1000, output: Buffer.concat(chunks).toString() });
    };
    child.on('error', (error) => {
      chunks.push(Buffer.from(`${error.message}\n`));
      finish(false);
    });
    child.on('close', (code) => finish(code === 0));
  });
}

/** Prints one line for a step, preceded by its output if it failed. */
export function report({ name, ok, seconds, output }) {
  if (!ok && output) process.stdout.write(output.endsWith('\n') ? output : `${output}\n`);
  console.log(`${ok ? 'ok    ' : 'FAILED'} ${name.padEnd(14)} ${seconds.toFixed(1)} s`);
}

/** Runs and reports a step. Exits with code 1 if the step fails. */
export async function run(name, command, args, options) {
  const result = await step(name, command, args, options);
  report(result);
  if (!result.ok) process.exit(1);
}
