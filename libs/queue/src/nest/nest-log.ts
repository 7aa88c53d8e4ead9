import { ConsoleLogger, Logger } from '@nestjs/common';
import type { Log } from '../logging/log.js';

/** Nest 12 treats an object after the message as its fields. Nest 11 would print that object as a second message. */
const SUPPORTS_FIELDS = 'stringifyParams' in ConsoleLogger.prototype;

/** Returns Nest's logger, with `info` for the line at a pool's start, and with support for fields if this version of Nest has it. */
export function nestLog(context: string): Log {
  const logger = new Logger(context);
  const info = (message: string): void => logger.log(message);
  if (!SUPPORTS_FIELDS) return Object.assign(logger, { info });
  const child = (fields: object): Log => ({
    debug: (message) => logger.debug(message, fields),
    warn: (message) => logger.warn(message, fields),
    error: (message) => logger.error(message, fields),
  });
  return Object.assign(logger, { info, child });
}
