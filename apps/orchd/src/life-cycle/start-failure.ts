import { OrchdError } from '@orchd/storage';
import { EXIT, exitCodeOf, type ExitCode } from './exit-codes.js';

/** Explains why the service did not start, with a one-line message and an exit code. */
export class StartFailure extends Error {
  constructor(
    readonly exitCode: ExitCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** Converts an error from creating or opening the storage. */
export function storageFailure(error: unknown): StartFailure {
  if (error instanceof StartFailure) return error;
  if (!(error instanceof OrchdError)) throw error;
  return new StartFailure(exitCodeOf(error.code), error.message, { cause: error });
}

/** Converts an error from binding the port. */
export function listenFailure(error: NodeJS.ErrnoException, host: string, port: number): StartFailure {
  const address = `${host}:${port}`;
  if (error.code === 'EADDRINUSE')
    return new StartFailure(EXIT.occupied, `cannot listen on ${address}: the port is in use`, { cause: error });
  return new StartFailure(EXIT.badSetting, `cannot listen on ${address}: ${error.message} (--host, --port)`, { cause: error });
}
