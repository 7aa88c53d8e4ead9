#!/usr/bin/env node
import { EXIT } from './report.js';
import { run } from './run.js';
import { realEnvironment } from './environment.js';

const interrupt = new AbortController();
// Each signal is handled once, so a second one terminates the process immediately.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interrupt.abort());

process.stderr.on('error', () => undefined); // A closed stderr must not stop the run.
process.stdout.on('error', (error: Error) => {
  process.stderr.write(`loadgen: cannot write the result: ${error.message}\n`);
  process.exit(EXIT.internal);
});

try {
  const { stdout, stderr } = process;
  // The variable lists several tokens while they are being rotated.
  const apiToken = process.env.ORCHD_API_TOKEN?.split(',')[0]?.trimEnd();
  process.exitCode = await run(process.argv.slice(2), {
    stdout,
    stderr,
    interrupt: interrupt.signal,
    environment: realEnvironment,
    apiToken,
  });
} catch (error) {
  process.stderr.write(`loadgen: ${error instanceof Error ? error.stack : String(error)}\n`);
  process.exitCode = EXIT.internal;
}
