import { onTerminationSignal } from './life-cycle/signals.js';

// A closed pipe must not crash the process. Commands report lost output through their exit code.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);

const argv = process.argv.slice(2);
if (argv[0] === undefined || argv[0].startsWith('-')) {
  // The handler is installed before anything is loaded, so that a signal during start-up exits with code 0.
  onTerminationSignal();
  const { runService } = await import('./service-command.js');
  await runService(argv);
} else {
  const { createProgram } = await import('./cli/program.js');
  await createProgram().run(argv);
}
