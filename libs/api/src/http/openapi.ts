import { Get, Inject, Req } from '@nestjs/common';
import { readFileSync } from 'node:fs';
import { API_OPTIONS, type OrchdApiOptions } from '../api-options.js';
import type { Schema } from '../validation/check.js';
import { ApiController } from './api-controller.js';
import type { HttpRequest } from './http-message.js';
import { RequiresScope } from './operation.js';
import { OPENAPI_FILE } from './package-files.js';

interface OpenApi {
  readonly paths: Readonly<Record<string, object>>;
  readonly components: { readonly schemas: Readonly<Record<string, object>> };
}

let document: OpenApi | undefined;

/** Returns the service's OpenAPI document, which `npm run openapi` generates from the controllers and DTOs. */
export function openApiDocument(): OpenApi {
  // Only the file needs a server's address. A served document is relative to its own URL.
  document ??= { ...JSON.parse(readFileSync(OPENAPI_FILE, 'utf8')), servers: undefined } as OpenApi;
  return document;
}

/**
 * Returns the document for the module inside an application, which has neither the service's probes nor its short form of a job.
 *
 * @param base The path that the module is mounted at. It is empty at the root.
 */
function embeddedOpenApiDocument(base: string): OpenApi {
  const service = openApiDocument();
  const { '/healthz': _live, '/readyz': _ready, ...paths } = service.paths;
  const { JobRequest: _either, ShortJob: _short, Readiness: _readiness, ...schemas } = service.components.schemas;
  return {
    ...service,
    ...(base !== '' && { servers: [{ url: base }] }),
    paths,
    components: { ...service.components, schemas: { ...schemas, JobRequest: { $ref: '#/components/schemas/GeneralJob' } } },
  };
}

/** Returns the variant of a document for Java and C#, whose generators default to 32-bit integers and mishandle unions. */
function int64Document(source: OpenApi): OpenApi {
  const { GeneralJob: general, ShortJob: short, ...schemas } = source.components.schemas as Record<string, Schema>;
  // The short form has no `type`, so no field is required if both forms are accepted.
  schemas.JobRequest = { ...general, ...(short && { properties: { ...general!.properties, ...short.properties }, required: undefined }) };
  const json = JSON.stringify({ ...source, components: { ...source.components, schemas } });
  return JSON.parse(json, (_key, value: Schema | null) => value && simplified(value)) as OpenApi;
}

function simplified(schema: Schema): object {
  if (schema.type === 'integer') return { ...schema, format: 'int64' };
  // A route that also accepts a batch keeps only its single form.
  if (schema.oneOf?.[1]?.type === 'array') return schema.oneOf[0]!;
  if (!schema.properties) return schema;
  const isRequest = schema.additionalProperties === false;
  const fields = Object.entries(schema.properties).map(([name, { oneOf, ...field }]): [string, object] => {
    // A request needs only one form of a field. A response may contain either form, so its field becomes untyped.
    if (oneOf && isRequest) return [name, oneOf.find(({ $ref }) => $ref) ?? { ...field, ...oneOf[0] }];
    // NSwag rejects null in an untyped field, such as a payload, unless the field is nullable.
    return [name, (field.type ?? field.$ref ?? field.allOf) ? field : { ...field, nullable: true }];
  });
  return { ...schema, properties: Object.fromEntries(fields) };
}

@ApiController('openapi.json')
export class OpenApiController {
  constructor(@Inject(API_OPTIONS) private readonly options: OrchdApiOptions) {}

  @Get()
  @RequiresScope('any')
  document(@Req() { url }: HttpRequest): object {
    const source = this.options.payloads?.shortForm
      ? openApiDocument()
      : embeddedOpenApiDocument(url.slice(0, url.indexOf('/openapi.json')));
    return /[?&]int64=true(&|$)/.test(url) ? int64Document(source) : source;
  }
}
