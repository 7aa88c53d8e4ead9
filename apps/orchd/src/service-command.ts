import { setTimeout } from 'node:timers/promises';
import { inspect } from 'node:util';
import { CommandError } from './cli/command-error.js';
import { addServiceFlags, readSettings, type CommandLine } from './config/read-settings.js';
import { isModulePath } from './config/settings.js';
import { VERSION } from './config/version.js';
import { EXIT, type ExitCode } from './life-cycle/exit-codes.js';
import { MIN_OPEN_FILES, openFilesLimit } from './life-cycle/open-files.js';
import { onTerminationSignal } from './life-cycle/signals.js';
import { createLogger } from './logging/logger.js';

/** How long the process waits for pending system calls before it exits. */
const EXIT_WAIT_MS = 500;
const POLL_MS = 10;

/** Handles `orchd [flags]`: runs the service until it stops, or prints the help, the version or the invalid settings. */
export async function runService(argv: readonly string[]): Promise<void> {
  const command = readSettings(argv, process.env);
  if (command.kind === 'help') {
    const { createProgram } = await import('./cli/program.js');
    const program = createProgram();
    addServiceFlags(program);
    await program.run(['--help']);
  } else if (command.kind === 'version') process.stdout.write(`${VERSION}\n`);
  else if (command.kind === 'problems') rejectSettings(command.problems);
  else {
    const limit = openFilesLimit() ?? Infinity;
    if (limit >= MIN_OPEN_FILES) await exit(await serve(command));
    else rejectSettings([`the limit on open files (ulimit -n) is ${limit}, but must be at least ${MIN_OPEN_FILES}`]);
  }
}

function rejectSettings(problems: readonly string[]): void {
  for (const problem of problems) process.stderr.write(`orchd: ${problem}\n`);
  process.exitCode = EXIT.badSetting;
}

/** Resolves with the exit code once the log output is flushed, or with null if only a signal can terminate the process. */
async function serve({ settings, warnings }: Extract<CommandLine, { kind: 'run' }>): Promise<ExitCode | null> {
  const { log, end } = createLogger(process.stdout);
  for (const warning of warnings) log.warn(warning);
  process.on('uncaughtException', (error) => {
    // After a bug the state in memory cannot be trusted. The next process recovers from the storage.
    log.fatal({ err: error }, 'uncaught error; exiting');
    void end().finally(() => process.exit(EXIT.bug));
  });
  // The frameworks are slow to load, so they are imported only when the service really starts.
  const { Service } = await import('./life-cycle/service.js');
  const service = new Service(settings, log);
  // Nest's shutdown hooks would raise the signal again, which would replace the exit code.
  onTerminationSignal((signal) => service.stop(signal));
  try {
    const code = await service.run();
    if (service.hasStuckThreads) {
      log.error(`threads are blocked in native code; sending SIGKILL to this process instead of exiting with code ${code}`);
      return null;
    }
    return code;
  } catch (error) {
    if (!(error instanceof CommandError)) {
      if (!isModulePath(settings.storage)) throw error;
      // Rethrowing would only set the exit code, and a connection of a custom adapter would keep the process alive.
      process.stderr.write(`${inspect(error)}\n`);
      return EXIT.bug;
    }
    process.stderr.write(`orchd: ${error.message}\n`);
    return error.exitCode;
  } finally {
    await end();
  }
}

/**
 * By now nothing more can be written, and every job has been released or is left to the next start. `process.exit` waits for threads that are
 * blocked in native code, including libuv's threads on an unresponsive disk. In that case the process kills itself rather than hang.
 */
async function exit(code: ExitCode | null): Promise<void> {
  for (let waits = 0; code !== null && hasPendingSystemCalls(); waits++) {
    if (waits * POLL_MS >= EXIT_WAIT_MS) {
      process.stderr.write(
        `orchd: a disk, a name server or the log reader is not responding; sending SIGKILL to this process instead of exiting with code ${code}\n`,
      );
      code = null;
    } else await setTimeout(POLL_MS);
  }
  if (code !== null) process.exit(code);
  process.kill(process.pid, 'SIGKILL');
  // The kernel ignores a SIGKILL that PID 1 of a container sends to itself.
  process.abort();
}

function hasPendingSystemCalls(): boolean {
  return process.getActiveResourcesInfo().some((name) => /^(FSReq|GetAddrInfoReq)/.test(name));
}
