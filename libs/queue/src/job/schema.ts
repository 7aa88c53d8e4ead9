// Threads and processes load this file, so it must not import the storage package.
import v8 from 'node:v8';
import { describeIssue } from './schema-issues.js';

/** The part of a [Standard Schema](https://standardschema.dev) that orchd uses. The schemas of zod, Valibot and ArkType have it. */
export interface Schema<Input = unknown, Output = Input> {
  /** The interface that all these libraries share. */
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** What a {@link Schema} returns: its output, or the problems that it found. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | {
      readonly issues: readonly {
        readonly message: string;
        readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
      }[];
    };

/** A hidden property of a request's `defaults` that holds the definition's schema. It survives a copy of the request, and JSON omits it. */
export const PAYLOAD_SCHEMA = Symbol.for('orchd.payloadSchema');

/** Returns the schema that a request has from its definition, unless the request has been through JSON. */
export function schemaOf({ defaults }: { readonly defaults?: object }): Schema | undefined {
  return (defaults as { [PAYLOAD_SCHEMA]?: Schema } | undefined)?.[PAYLOAD_SCHEMA];
}

export function isSchema(value: unknown): value is Schema {
  return typeof (value as Partial<Schema> | null | undefined)?.['~standard']?.validate === 'function';
}

/**
 * Returns the schema's output, or throws the error that `fail` creates for the first problem. It returns a promise only if the schema does,
 * so that calls of `enqueue` that are not awaited keep their order.
 *
 * @param root the start of the field in the error, as in `payload.items[3].at`
 */
export function validate(schema: Schema, value: unknown, root: string, fail: (field: string, problem: string) => Error): Checked {
  return whenReady(outputOf(schema, value), (result) => {
    if (!result.issues) return result;
    const [field, problem] = describeIssue(result.issues[0] ?? {}, root, value);
    throw fail(field, `is invalid: ${problem}`);
  });
}

/** Like `validate`, but returns the problems. */
export function outputOf(schema: Schema, value: unknown): SchemaResult<unknown> | Promise<SchemaResult<unknown>> {
  return whenReady(run(schema, value), (result) => {
    if (!result.issues || value !== null) return result;
    // An omitted payload is stored as null, but schemas express "optional" as undefined.
    return whenReady(run(schema, undefined), (omitted) => (omitted.issues ? result : omitted));
  });
}

export type Checked<T = unknown> = { readonly value: T } | Promise<{ readonly value: T }>;

/** Calls `next` synchronously unless the result is a promise. */
export function whenReady<T extends object, R>(result: T | Promise<T>, next: (result: T) => R | Promise<R>): R | Promise<R> {
  return 'then' in result ? result.then(next) : next(result);
}

/**
 * Zod first tries a synchronous parse, and drops the promise of the asynchronous check that makes it start again. If that check throws, the
 * unhandled rejection would stop the process. Only a promise hook can reach that promise.
 */
function run({ '~standard': standard }: Schema, value: unknown): SchemaResult<unknown> | Promise<SchemaResult<unknown>> {
  // Bun and Deno have no promise hooks.
  if (!('vendor' in standard) || standard.vendor !== 'zod' || (process.versions.bun ?? process.versions.deno))
    return standard.validate(value);
  const created: Promise<unknown>[] = [];
  const stop = v8.promiseHooks.onInit((promise) => created.push(promise)) as () => void;
  try {
    return standard.validate(value);
  } finally {
    stop();
    for (const promise of created) promise.catch(() => undefined);
  }
}
