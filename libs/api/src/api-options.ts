import type { CanActivate, ConfigurableModuleAsyncOptions, ModuleMetadata, Type } from '@nestjs/common';
import type { RemoteWorkerOptions } from '@orchd/queue';
import { InvalidArgumentError } from '@orchd/storage/core';
import { assertTokens, secretProblem, type ApiToken, type Caller } from './access/caller.js';
import type { PayloadRules } from './jobs/job-request.js';

export const API_OPTIONS = Symbol('API_OPTIONS');
export const API_GUARDS = Symbol('API_GUARDS');

/** The options that determine who a caller is, and which scopes the caller has. */
export interface CallerOptions {
  /** Bearer tokens, each with a name and scopes. */
  readonly tokens: readonly ApiToken[];
  /**
   * Returns the caller of a request that has no valid token, or null to reject it. It runs after the guards, and receives the Fastify or
   * Express request. Without it, every request that the guards allow has all scopes.
   */
  identify(request: object): Caller | null | undefined | Promise<Caller | null | undefined>;
}

/** The options of `OrchdApiModule.forRoot`. One of `token`, `tokens`, `identify` and `guards` is required. `guards: []` allows everyone. */
export type OrchdApiOptions = {
  /** The path to mount the API and the dashboard at, such as `/orchd`. Default: the root. */
  readonly path?: string;
  /** With `false`, only `/stats`, `/metrics` and `/openapi.json` are mounted, which suits a worker-only process. Default: `true`. */
  readonly takesJobs?: boolean;
  /** Validates the payloads of submitted jobs. Default: any payload is accepted. */
  readonly payloads?: PayloadRules;
  /** Decorators to apply to every route, such as the `Public()` or `SkipThrottle()` that a global guard looks for. */
  readonly decorators?: readonly MethodDecorator[];
  /** Whether the routes appear in the application's `@nestjs/swagger` document. Default: `false`. */
  readonly swagger?: boolean;
  /**
   * Paths such as `card.number` or `users.*.email` that are masked in payloads, signals, steps and results for callers without the scope
   * `operate`. Workers still receive steps and results, and callers with `enqueue` still receive results. Default: none.
   */
  readonly redact?: readonly string[];
  /** The queue limits and the time limit that apply to workers that use `/work`, and the retention of a process without a worker pool. */
  readonly remoteWorkers?: RemoteWorkerOptions;
} & Partial<CallerOptions> &
  (
    | Pick<CallerOptions, 'tokens'>
    | Pick<CallerOptions, 'identify'>
    | {
        /** The token that clients send as `Authorization: Bearer`: at least 16 printable ASCII characters. It has every scope. */
        readonly token: string;
      }
    | {
        /** The application's guards, all of which must allow a request. */
        readonly guards: readonly Type<CanActivate>[];
        /** The modules that export what the guards inject. */
        readonly imports?: ModuleMetadata['imports'];
      }
    | {
        /**
         * For a server that is built around this module and calls `accessProblem` before it reads a body, as the service does. The module
         * then checks only scopes, and does not shield its responses from global interceptors.
         */
        readonly isAccessChecked: true;
      }
  );

/** The options that the factory of `OrchdApiModule.forRootAsync` returns. */
export interface OrchdApiFactoryOptions extends Pick<OrchdApiOptions, 'tokens' | 'identify' | 'payloads' | 'redact' | 'remoteWorkers'> {
  /** The token that clients send as `Authorization: Bearer`: at least 16 printable ASCII characters. It has every scope. */
  readonly token?: string;
}

/** The options of `OrchdApiModule.forRootAsync`. Nest needs those that define the routes before it can call a factory. */
export interface OrchdApiAsyncOptions
  extends ConfigurableModuleAsyncOptions<OrchdApiFactoryOptions>, Pick<OrchdApiOptions, 'path' | 'takesJobs' | 'decorators' | 'swagger'> {
  /** The application's guards, all of which must allow a request. They can inject what `imports` export. */
  readonly guards?: readonly Type<CanActivate>[];
}

export const ROUTE_OPTIONS = ['path', 'takesJobs', 'decorators', 'swagger', 'guards', 'imports', 'isAccessChecked'];
export const OPTION_NAMES = [...ROUTE_OPTIONS, 'payloads', 'redact', 'remoteWorkers', 'token', 'tokens', 'identify'];

export function isAccessChecked(options: OrchdApiOptions): boolean {
  return 'isAccessChecked' in options && options.isAccessChecked;
}

export function tokensOf(options: OrchdApiOptions): ApiToken[] {
  return [...(options.tokens ?? []), ...('token' in options && !isAccessChecked(options) ? [options.token] : [])];
}

/** Throws unless the options control access, so that the API is never open by mistake. */
export function assertAccessControl(options: OrchdApiOptions): void {
  const { tokens, identify } = options;
  const hasOtherControl = 'guards' in options || isAccessChecked(options) || Boolean(tokens?.length) || identify !== undefined;
  if ('token' in options && !options.token && hasOtherControl) {
    throw new InvalidArgumentError('token', 'is undefined or empty. Set it, or omit the option to rely on the other access control');
  }
  if ('token' in options ? !options.token : !hasOtherControl) {
    throw new InvalidArgumentError('token', 'must be set, unless `tokens`, `identify` or `guards` control access');
  }
  const problem = 'token' in options ? secretProblem(options.token) : null;
  if (problem !== null) throw new InvalidArgumentError('token', problem);
  if (identify !== undefined && typeof identify !== 'function') throw new InvalidArgumentError('identify', 'must be a function');
  // An empty list usually comes from missing configuration, and with `guards: []` it would leave the API open.
  if ('tokens' in options && tokensOf(options).length === 0 && identify === undefined && !isAccessChecked(options)) {
    throw new InvalidArgumentError('tokens', 'must not be empty');
  }
  assertTokens(tokensOf(options));
}

export function ignoredOptions(options: OrchdApiOptions): string[] {
  const reasonFor = (name: string): string | null => {
    if (name === 'imports' && !('guards' in options)) return '`guards` is not set';
    if (isAccessChecked(options)) return name === 'token' || name === 'guards' ? '`isAccessChecked` is set' : null;
    return name === 'payloads' && options.takesJobs === false ? '`takesJobs` is false' : null;
  };
  return Object.entries<unknown>(options).flatMap(([name, value]) => {
    const reason = value === undefined ? null : reasonFor(name);
    return reason === null ? [] : [`the option \`${name}\` is ignored, because ${reason}`];
  });
}
