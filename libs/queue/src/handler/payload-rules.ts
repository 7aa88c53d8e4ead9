// Threads and processes load this file, so it must not import the storage package.
import { inspect } from 'node:util';
import type { JobRequest } from '../job/job-request.js';
import { isKey } from '../job/request-keys.js';
import { outputOf, PAYLOAD_SCHEMA, schemaOf, validate, whenReady, type Checked } from '../job/schema.js';
import { failureText } from './failure-text.js';
import type { HandlerOptions } from './handler.js';

/** A hidden property of a request's `defaults` that holds the definition's `group` function, like `PAYLOAD_SCHEMA`. */
export const GROUP_FUNCTION = Symbol.for('orchd.groupFunction');

const MAX_ERROR_LENGTH = 500;

/** The code that runs on a payload when its job is enqueued. */
export type PayloadRules = Pick<HandlerOptions, 'payload' | 'group'>;

export interface RuleContext {
  readonly type: string;
  /** The prefix of the field in an error, such as `jobs[3].`. */
  readonly path: string;
  readonly fail: (field: string, problem: string) => Error;
  /** If false, an invalid payload is accepted, and gets no group. */
  readonly validates?: boolean;
}

/** Adds the hidden properties to the `defaults` of a definition's requests. */
export function carrying<T extends object>(defaults: T, { payload, group }: PayloadRules): T {
  return Object.defineProperties(defaults, { [PAYLOAD_SCHEMA]: { value: payload }, [GROUP_FUNCTION]: { value: group } });
}

/** Returns the rules of the request's definition or else of its handler. The request's own `group` takes precedence over a function. */
export function rulesOf(request: Pick<JobRequest, 'defaults' | 'group'>, handler: PayloadRules = {}): PayloadRules {
  const own = (request.defaults as { [GROUP_FUNCTION]?: PayloadRules['group'] } | undefined)?.[GROUP_FUNCTION];
  return { payload: schemaOf(request) ?? handler.payload, group: request.group === undefined ? (own ?? handler.group) : undefined };
}

/**
 * Validates the JSON form of a payload, and passes the schema's output to the `group` function. The resulting value is the group's key, if
 * there is one. Like `validate`, it returns a promise only if a rule does.
 */
export function applyRules({ payload: schema, group }: PayloadRules, payload: unknown, context: RuleContext): Checked<string | undefined> {
  const { path, fail, validates = true } = context;
  const keyOf = ({ value }: { value: unknown }): Checked<string | undefined> =>
    group ? groupKey(group, value, context) : { value: undefined };
  if (schema === undefined) return keyOf({ value: payload });
  if (validates) return whenReady(validate(schema, payload, `${path}payload`, fail), keyOf);
  return whenReady(outputOf(schema, payload), (output) => (output.issues ? { value: undefined } : keyOf(output)));
}

function groupKey(group: NonNullable<PayloadRules['group']>, payload: unknown, { type, path, fail }: RuleContext): Checked<string> {
  const reject = (problem: string): never => {
    throw fail(`${path}group`, `cannot be derived from the payload, because the group function of '${type}' ${problem}`);
  };
  const failed = (thrown: unknown): never => reject(`failed: ${failureText(thrown, MAX_ERROR_LENGTH)}`);
  const checked = (key: unknown): { value: string } => {
    if (isKey(key)) return { value: String(key) };
    // The members of an object are not shown, because it may be the whole payload.
    return reject(`returned ${inspect(key, { depth: -1 })} instead of a non-empty string or a safe integer`);
  };
  let key: unknown;
  try {
    key = group(payload as never);
  } catch (thrown) {
    failed(thrown);
  }
  // The service's stand-in for a function in a handler module is asynchronous.
  return key instanceof Promise ? key.then(checked, failed) : checked(key);
}
