import { EXIT, type ExitCode } from '../life-cycle/exit-codes.js';

/** An expected failure of a command or of the service's start, which is printed as one line without a stack trace. */
export class CommandError extends Error {
  constructor(
    readonly exitCode: ExitCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** The arguments are invalid. The message is followed by a pointer to the command's help. */
export class UsageError extends CommandError {
  constructor(message: string, options?: ErrorOptions) {
    super(EXIT.badSetting, message, options);
  }
}
