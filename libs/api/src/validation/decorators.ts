// These decorators cover what class-validator has no decorator for.
import { maxLength, ValidateBy } from 'class-validator';
import { fieldPath, isJsonObject, type Check } from './check.js';
import { dtoCheck, type DtoClass } from './dto-check.js';
import { expectation, type Schema } from './field-schema.js';

/** Keeps a recursive DTO from overflowing the stack. It leaves room for the options of a child that is nested 100 deep. */
const MAX_DEPTH = 128;

/** Accepts the values that pass `validate`. The schema describes the same values for the error message and the OpenAPI document. */
export function Satisfies(validate: (value: unknown) => boolean, schema: Schema): PropertyDecorator {
  return ValidateBy({ name: 'satisfies', constraints: [schema], validator: { validate } });
}

/**
 * Validates an object, or each item of an array, against another DTO class. The class may be the one that is being declared.
 *
 * Combine it with `@IsObject()`, with `@IsArray()`, or with `@Satisfies()` if the field also has a shorthand such as a string.
 */
export function Nested(dto: () => DtoClass): PropertyDecorator {
  let check: Check | undefined;
  return Contents({}, (value, problems, path) => {
    check ??= dtoCheck(dto());
    if (path.split('.').length > MAX_DEPTH) problems.set(path, `must not be nested more than ${MAX_DEPTH} levels deep`);
    else if (Array.isArray(value)) for (const [i, item] of value.entries()) check(item, problems, `${path}[${i}]`);
    else if (isJsonObject(value)) check(value, problems, path);
  });
}

/** Requires every value of an object to be a string of at most `max` characters. Combine it with `@IsObject()`. */
export function StringValues(max: number): PropertyDecorator {
  const schema = { type: 'string', maxLength: max };
  return Contents({ additionalProperties: schema }, (value, problems, path) => {
    for (const [name, item] of Object.entries(value ?? {})) {
      if (!maxLength(item, max)) problems.set(fieldPath(path, name), `must be ${expectation(schema)}`);
    }
  });
}

/** Attaches a check that `dtoCheck` runs, because a class-validator rule cannot report a problem at a path below its field. */
function Contents(schema: Schema, check: Check): PropertyDecorator {
  return ValidateBy({ name: 'contents', constraints: [schema, check], validator: { validate: () => true } });
}
