import ts from 'typescript';
import * as access from '../../libs/api/src/access/access.dto.js';
import * as fleet from '../../libs/api/src/fleet/fleet.dto.js';
import * as jobRequests from '../../libs/api/src/jobs/job-request.dto.js';
import * as queries from '../../libs/api/src/jobs/query.dto.js';
import * as stats from '../../libs/api/src/monitoring/stats.dto.js';
import * as groups from '../../libs/api/src/queues/group.dto.js';
import * as queues from '../../libs/api/src/queues/queue.dto.js';
import * as schedules from '../../libs/api/src/schedules/schedule.dto.js';
import * as work from '../../libs/api/src/work/work.dto.js';
import { dtoFields, type DtoClass, type DtoField } from '../../libs/api/src/validation/dto-check.js';
import type { Schema } from '../../libs/api/src/validation/check.js';
import type { Sources } from './sources.js';

export interface OpenApiSchema extends Schema {
  readonly description?: string;
  readonly properties?: Readonly<Record<string, OpenApiSchema>>;
}

const REQUEST_CLASSES: Readonly<Record<string, unknown>> = {
  ...access,
  ...fleet,
  ...jobRequests,
  ...queries,
  ...groups,
  ...queues,
  ...schedules,
  ...stats,
  ...work,
};

/** A schema is named after its type without `Dto`. These keep the names that generated clients already use. */
const NAMES: Readonly<Record<string, string>> = { ErrorsDto: 'ErrorList', SchedulesDto: 'ScheduleList' };

export function ref(name: string): Schema {
  return { $ref: `#/components/schemas/${name}` };
}

/**
 * Converts DTO types to OpenAPI schemas. The shape and the descriptions come from the compiler, and the limits from the decorators.
 *
 * Defaults appear only in descriptions, because openapi-typescript makes a property with the `default` keyword required.
 */
export class Schemas {
  readonly components: Record<string, OpenApiSchema> = {};

  constructor(private readonly sources: Sources) {}

  /** Returns the schema of a type. A DTO is added to `components` and returned as a reference. */
  of(type: ts.Type, isFloat = false): OpenApiSchema {
    const { checker } = this.sources;
    if (type.flags & ts.TypeFlags.Unknown) return {};
    if (type.flags & ts.TypeFlags.BooleanLike) return { type: 'boolean' };
    if (type.flags & ts.TypeFlags.Number) return { type: isFloat ? 'number' : 'integer' };
    if (type.flags & ts.TypeFlags.String) return { type: 'string' };
    if (type.isStringLiteral()) return { type: 'string', enum: [type.value] };
    if (type.isUnion()) return this.#union(type, isFloat);
    if (checker.isArrayType(type))
      return { type: 'array', items: this.of(checker.getTypeArguments(type as ts.TypeReference)[0]!, isFloat) };
    const values = type.getStringIndexType();
    if (values) return { type: 'object', additionalProperties: this.of(values, isFloat) };

    const symbol = type.aliasSymbol ?? type.getSymbol();
    if (!symbol?.name.endsWith('Dto')) throw new Error(`${checker.typeToString(type)} is part of the API, so it must be a named *Dto type`);
    const name = NAMES[symbol.name] ?? symbol.name.replace(/Dto$/, '');
    if (!(name in this.components)) {
      this.components[name] = {}; // The placeholder stops the recursion if the type refers to itself.
      this.components[name] = { description: this.sources.description(symbol), ...this.object(type) };
    }
    return ref(name);
  }

  /** Returns the schema of an object type itself, rather than a reference to it. */
  object(type: ts.Type): OpenApiSchema {
    const fields = type.isClass() ? requestFields(type.symbol.name) : undefined;
    const properties: Record<string, OpenApiSchema> = {};
    const required: string[] = [];
    for (const property of type.getProperties()) {
      const propertyType = this.sources.checker.getTypeOfSymbol(property);
      const isRequired = !(property.flags & ts.SymbolFlags.Optional) && !includes(propertyType, ts.TypeFlags.Undefined);
      const field = fields?.get(property.name);
      if (fields && field?.isRequired !== isRequired) {
        throw new Error(`${type.symbol.name}.${property.name} needs a decorator, and @IsDefined() if and only if it is required`);
      }
      const isFloat = /\bFloat\b/.test((property.valueDeclaration as ts.PropertySignature | undefined)?.type?.getText() ?? '');
      const schema = withRules(this.of(propertyType, isFloat), field?.schema);
      properties[property.name] = extend(schema, { description: this.sources.description(property) });
      if (isRequired) required.push(property.name);
    }
    return { type: 'object', properties, ...(required.length > 0 && { required }), ...(fields && { additionalProperties: false }) };
  }

  #union(union: ts.UnionType, isFloat: boolean): OpenApiSchema {
    const members = union.types.filter(({ flags }) => !(flags & (ts.TypeFlags.Null | ts.TypeFlags.Undefined)));
    const literals = members.filter((member) => member.isStringLiteral()).map(({ value }) => value);
    const others = members.filter((member) => !member.isStringLiteral()).map((member) => this.of(member, isFloat));
    // `true` and `false` are two members with the same schema.
    const oneOf = [...new Map(others.map((schema) => [JSON.stringify(schema), schema])).values()];
    // The compiler's order of literals depends on unrelated files.
    if (literals.length > 0) oneOf.unshift({ type: 'string', enum: literals.sort() });
    const schema = oneOf.length === 1 ? oneOf[0]! : { oneOf };
    return includes(union, ts.TypeFlags.Null) ? extend(schema, { type: schema.$ref ? 'object' : schema.type, nullable: true }) : schema;
  }
}

function requestFields(className: string): ReadonlyMap<string, DtoField> {
  const dto = REQUEST_CLASSES[className];
  if (dto === undefined) throw new Error(`${className} must be exported by one of the modules that scripts/openapi/schemas.ts imports`);
  return dtoFields(dto as DtoClass);
}

function includes(type: ts.Type, flag: ts.TypeFlags): boolean {
  return type.isUnion() && type.types.some(({ flags }) => flags & flag);
}

/** Adds the limits from a field's decorators to the schema of its type. A nested DTO keeps its reference, also inside a union. */
function withRules(schema: OpenApiSchema, rules: Schema | undefined): OpenApiSchema {
  if (rules === undefined || schema.$ref) return schema;
  const nested = schema.oneOf?.find(({ $ref }) => $ref);
  const oneOf = rules.oneOf?.map((option) => (option.type === 'object' && nested ? nested : option));
  return { ...schema, ...rules, ...(oneOf && { oneOf }) };
}

/** OpenAPI 3.0 ignores keywords next to `$ref`, so a reference is wrapped in `allOf`. */
function extend(schema: OpenApiSchema, keywords: OpenApiSchema): OpenApiSchema {
  if (Object.values(keywords).every((value) => value === undefined)) return schema;
  return { ...(schema.$ref ? { allOf: [schema] } : schema), ...keywords };
}
