import { describePattern } from '@orchd/storage/internal';
import { invalidFields, type FieldProblems } from '../http/http-problem.js';

/**
 * Validates a value and adds one entry to `problems` for each invalid field.
 *
 * @param path The location of the value in the request, such as `jobs[3].payload`. It is empty for the body itself.
 */
export type Check = (value: unknown, problems: FieldProblems, path: string) => void;

export const REQUIRED = 'is required';
export const UNKNOWN_FIELD = 'is not a field of this request';
export const NOT_AN_OBJECT = 'must be a JSON object';

const MAX_NAME_LENGTH = 64;

/** Throws `invalid_argument`, listing every invalid field, unless the value passes the check. */
export function assertValid(check: Check, value: unknown, path = ''): void {
  const problems: FieldProblems = new Map();
  check(value, problems, path);
  if (problems.size > 0) throw invalidFields(problems);
}

/** Appends a field name to a path. The name comes from the client, so a long one is truncated. */
export function fieldPath(path: string, name: string): string {
  const shown = name.length > MAX_NAME_LENGTH ? `${name.slice(0, MAX_NAME_LENGTH)}...` : name;
  return path === '' ? shown : `${path}.${shown}`;
}

export function isJsonObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** The JSON Schema keywords that error messages are built from. Other keywords are allowed too. */
export interface Schema {
  readonly $ref?: string;
  readonly allOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly type?: string;
  readonly nullable?: boolean;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: boolean | Schema;
  readonly items?: Schema;
  readonly enum?: readonly string[];
  readonly pattern?: string;
  readonly format?: string;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minItems?: number;
  readonly maxItems?: number;
}

/** Translates the arguments of a decorator, by the name that class-validator registers it under. */
const KEYWORDS: Readonly<Record<string, (...constraints: never[]) => Schema>> = {
  isDefined: () => ({}),
  isBoolean: () => ({ type: 'boolean' }),
  isString: () => ({ type: 'string' }),
  isInt: () => ({ type: 'integer' }),
  isNumber: () => ({ type: 'number' }),
  isObject: () => ({ type: 'object' }),
  isArray: () => ({ type: 'array' }),
  min: (minimum: number) => ({ minimum }),
  max: (maximum: number) => ({ maximum }),
  isLength: (minLength: number, maxLength: number) => ({ type: 'string', minLength, maxLength }),
  matches: ({ source }: RegExp) => ({ type: 'string', pattern: source }),
  isIn: (values: readonly string[]) => ({ type: 'string', enum: values }),
  arrayMinSize: (minItems: number) => ({ minItems }),
  arrayMaxSize: (maxItems: number) => ({ maxItems }),
  // The decorators in dto-check.ts pass their own schema.
  satisfies: (schema: Schema) => schema,
  contents: (schema: Schema) => schema,
};

/** Returns the JSON Schema equivalent of one decorator. Throws for an unknown one, so that no rule goes undocumented. */
export function decoratorSchema(name: string, constraints: readonly unknown[] = []): Schema {
  const keywords = KEYWORDS[name];
  if (keywords === undefined) throw new Error(`the decorator ${name} has no JSON Schema equivalent: add it to KEYWORDS in check.ts`);
  return keywords(...(constraints as never[]));
}

/** Describes all valid values of a field, so that one message covers all of its rules. The result follows "must be". */
export function expectation(schema: Schema): string {
  if (schema.nullable) return `${expectation({ ...schema, nullable: false })}, or null`;
  if (schema.oneOf) return schema.oneOf.map(expectation).join(', or ');
  if (schema.enum) return schema.enum.map((value) => `'${value}'`).join(', ');
  switch (schema.type) {
    case 'integer':
      return `an integer ${range(schema.minimum, schema.maximum)}`;
    case 'number':
      return `a number ${range(schema.minimum, schema.maximum)}`;
    case 'boolean':
      return 'true or false';
    case 'array':
      return `an array of ${range(schema.minItems ?? 0, schema.maxItems)} items${itemExpectation(schema)}`;
    case 'string':
      if (schema.pattern) return describePattern(schema.pattern);
      if (schema.format) return `a string in the format ${schema.format}`;
      return `a string of ${range(schema.minLength ?? 0, schema.maxLength)} characters`;
    default:
      return 'a JSON object';
  }
}

function itemExpectation({ items }: Schema): string {
  if (items?.type !== 'string') return '';
  return items.pattern ? `, each ${expectation(items)}` : ', each a string';
}

function range(min: number | undefined, max: number | undefined): string {
  return `${min ?? ''}..${max ?? ''}`;
}
