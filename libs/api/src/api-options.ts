import type { CanActivate, ModuleMetadata, Type } from '@nestjs/common';
import { InvalidArgumentError } from '@orchd/storage';
import type { PayloadRules } from './job-request.js';

export const API_OPTIONS = Symbol('API_OPTIONS');
/** Injects the instances of the `guards` option. */
export const API_GUARDS = Symbol('API_GUARDS');

/** The options of `OrchdApiModule.forRoot`. Either `token` or `guards` is required. `guards: []` allows everyone. */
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
} & (
  | {
      /** The token that clients send as `Authorization: Bearer`: at least 16 printable ASCII characters. The dashboard asks for it. */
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
       * then neither checks access nor shields its responses from global interceptors.
       */
      readonly isAccessChecked: true;
    }
);

const OPTION_NAMES = ['path', 'takesJobs', 'payloads', 'decorators', 'swagger', 'token', 'guards', 'imports', 'isAccessChecked'];

export function isAccessChecked(options: OrchdApiOptions): boolean {
  return 'isAccessChecked' in options && options.isAccessChecked;
}

/** Throws unless the options control access, so that the API is never open by mistake. */
export function assertAccessControl(options: OrchdApiOptions): void {
  if ('token' in options ? !options.token : !('guards' in options || isAccessChecked(options))) {
    throw new InvalidArgumentError('token', 'must be set, unless `guards` control access');
  }
  if ('token' in options && !/^[!-~]{16,}$/.test(options.token)) {
    throw new InvalidArgumentError('token', 'must have 16 or more printable ASCII characters and no whitespace');
  }
}

/** Returns a warning for each option that has no effect. */
export function ignoredOptions(options: OrchdApiOptions): string[] {
  const reasonFor = (name: string): string | null => {
    if (!OPTION_NAMES.includes(name)) return 'there is no such option';
    if (name === 'imports' && !('guards' in options)) return '`guards` is not set';
    if (isAccessChecked(options)) return name === 'token' || name === 'guards' ? '`isAccessChecked` is set' : null;
    return name === 'payloads' && options.takesJobs === false ? '`takesJobs` is false' : null;
  };
  return Object.entries<unknown>(options).flatMap(([name, value]) => {
    const reason = value === undefined ? null : reasonFor(name);
    return reason === null ? [] : [`the option \`${name}\` is ignored, because ${reason}`];
  });
}
