import type { LoggerService } from '@nestjs/common';
import type { Logger } from './logger.js';

/** These contexts log every module and route that Nest sets up, which only developers need. */
const CHATTY = new Set(['NestFactory', 'InstanceLoader', 'RoutesResolver', 'RouterExplorer', 'NestApplication']);

/** Forwards the output of Nest's Logger, which the libraries use too, to the service's logger. */
export class NestLogger implements LoggerService {
  constructor(private readonly logger: Logger) {}

  log(message: unknown, ...rest: unknown[]): void {
    this.#write(CHATTY.has(contextOf(rest)) ? 'debug' : 'info', message, rest);
  }

  fatal(message: unknown, ...rest: unknown[]): void {
    this.#write('fatal', message, rest, stackOf(rest));
  }

  error(message: unknown, ...rest: unknown[]): void {
    this.#write('error', message, rest, stackOf(rest));
  }

  warn(message: unknown, ...rest: unknown[]): void {
    this.#write('warn', message, rest);
  }

  debug(message: unknown, ...rest: unknown[]): void {
    this.#write('debug', message, rest);
  }

  verbose(message: unknown, ...rest: unknown[]): void {
    this.#write('trace', message, rest);
  }

  #write(level: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal', message: unknown, rest: readonly unknown[], stack?: string): void {
    const err = message instanceof Error ? message : undefined;
    const text = err?.message ?? (typeof message === 'string' ? message : JSON.stringify(message));
    this.logger[level]({ context: contextOf(rest) || undefined, job: jobOf(rest), err, stack }, text);
  }
}

/** Nest appends the name of the logging class as the last argument. */
function contextOf(rest: readonly unknown[]): string {
  const last = rest.at(-1);
  return typeof last === 'string' && !last.includes('\n') ? last : '';
}

function stackOf(rest: readonly unknown[]): string | undefined {
  return rest.find((part): part is string => typeof part === 'string' && part.includes('\n'));
}

/** A message about a job is followed by an object with the job's fields. */
function jobOf([fields]: readonly unknown[]): unknown {
  return (fields as { job?: unknown } | null | undefined)?.job;
}
