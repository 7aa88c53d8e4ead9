import { getMetadataStorage, type ValidatorConstraintInterface } from 'class-validator';
import { fieldPath, isJsonObject, NOT_AN_OBJECT, REQUIRED, UNKNOWN_FIELD, type Check } from './check.js';
import { decoratorSchema, expectation, type Schema } from './field-schema.js';

/** A class whose fields have class-validator decorators. */
export type DtoClass<T extends object = object> = new () => T;

/** What the decorators of one field declare. */
export interface DtoField {
  schema: Schema;
  /** A field is optional unless it has `@IsDefined()`. `@IsOptional()` is not used, because it also accepts `null`. */
  isRequired: boolean;
  readonly validators: ((value: unknown, object: object) => boolean)[];
  /** Validates what is inside the value, once the value itself has passed. */
  checkContents?: Check;
}

const fieldsByClass = new WeakMap<DtoClass, ReadonlyMap<string, DtoField>>();

/** Returns the decorated fields of a class, including inherited ones. */
export function dtoFields(dto: DtoClass): ReadonlyMap<string, DtoField> {
  const cached = fieldsByClass.get(dto);
  if (cached) return cached;
  const fields = new Map<string, DtoField>();
  for (const metadata of getMetadataStorage().getTargetValidationMetadatas(dto, '', false, false)) {
    const { propertyName: property, name, type, constraints, constraintCls } = metadata;
    const field = fields.get(property) ?? { schema: {}, isRequired: false, validators: [] };
    fields.set(property, field);
    if (type === 'whitelistValidation') continue; // This is @Allow(), which has no rule.
    if (metadata.each || metadata.validateIf) throw new Error(`${dto.name}.${property}: use @Satisfies() instead of each or validateIf`);
    field.schema = { ...decoratorSchema(name ?? type, constraints), ...field.schema };
    const validator = new (constraintCls as new () => ValidatorConstraintInterface)();
    field.validators.push(
      (value, object) => validator.validate(value, { value, object, property, constraints, targetName: dto.name }) === true,
    );
    if (name === 'isDefined') field.isRequired = true;
    if (name === 'contents') field.checkContents = constraints[1] as Check;
  }
  fieldsByClass.set(dto, fields);
  return fields;
}

/**
 * Creates a check that validates a parsed JSON value against a DTO class. Values are never coerced, and unknown fields are rejected.
 *
 * The check calls the decorators' validators itself, and only for the fields that are present. `validateSync` would look up the rules of
 * the class again for every object, which makes a batch four times as expensive (ADR 0024).
 */
export function dtoCheck(dto: DtoClass): Check {
  const fields = dtoFields(dto);
  const required = [...fields.keys()].filter((name) => fields.get(name)!.isRequired);
  return (value, problems, path) => {
    if (!isJsonObject(value)) {
      problems.set(path || 'body', NOT_AN_OBJECT);
      return;
    }
    for (const name of required) if (value[name] === undefined) problems.set(fieldPath(path, name), REQUIRED);
    for (const name of Object.keys(value)) {
      const field = fields.get(name);
      const location = fieldPath(path, name);
      if (field === undefined) problems.set(location, UNKNOWN_FIELD);
      else if (field.validators.every((isValid) => isValid(value[name], value))) field.checkContents?.(value[name], problems, location);
      else problems.set(location, `must be ${expectation(field.schema)}`);
    }
  };
}
