import { RequestMethod, type Type } from '@nestjs/common';
import { DEDUPE_KEY_MAX, ID_PATTERN, QUEUE_PATTERN, SIGNAL_NAME_PATTERN } from '@orchd/storage';
import type ts from 'typescript';
import { TAG } from '../../libs/api/src/http/api-controller.js';
import { KEY_HEADER } from '../../libs/api/src/jobs/job-headers.js';
import { operationOf, type OperationOptions } from '../../libs/api/src/http/operation.js';
import { exampleOf } from './examples.js';
import { ref, type OpenApiSchema, type Schemas } from './schemas.js';
import type { Sources } from './sources.js';

const PATH_PARAMETERS: Readonly<Record<string, object>> = {
  id: { description: 'The job id.', schema: { type: 'string', pattern: ID_PATTERN.source } },
  process: { description: 'The id of the process.', schema: { type: 'string' } },
  action: { description: 'What to do to each job.', schema: { type: 'string', enum: ['retry', 'run', 'cancel', 'delete'] } },
  queue: { description: 'The queue name.', schema: { type: 'string', pattern: QUEUE_PATTERN.source } },
  signal: { description: 'The name of the signal.', schema: { type: 'string', pattern: SIGNAL_NAME_PATTERN.source } },
  name: {
    description:
      'The schedule name. A stored schedule has 1-94 characters from `A-Z a-z 0-9 _ . : -`, and starts with a letter or a digit.',
    schema: { type: 'string' },
  },
};

const KEY_PARAMETER = {
  name: KEY_HEADER,
  in: 'header',
  required: false,
  description: 'Makes the request safe to repeat.',
  schema: { type: 'string', minLength: 1, maxLength: DEDUPE_KEY_MAX },
};

/** Describes every route of the controllers that has an `@Operation()`. */
export function describePaths(controllers: readonly Type[], sources: Sources, schemas: Schemas): Record<string, object> {
  const paths: Record<string, object> = {};
  for (const controller of controllers) {
    for (const member of sources.type(controller.name).getProperties()) {
      const handler = (controller.prototype as Record<string, object | undefined>)[member.name];
      const operation = handler && operationOf(handler);
      if (!operation) continue;
      const segments = [controller, handler].flatMap((target) => (Reflect.getMetadata('path', target) as string).split('/'));
      const path = `/${segments.filter(Boolean).join('/')}`.replaceAll(/:(\w+)/g, '{$1}');
      const method = RequestMethod[Reflect.getMetadata('method', handler) as RequestMethod].toLowerCase();
      const tags = [Reflect.getMetadata(TAG, controller) as string];
      paths[path] = { ...paths[path], [method]: { tags, ...describeRoute({ path, method, member, operation }, sources, schemas) } };
    }
  }
  return paths;
}

interface Route {
  readonly path: string;
  readonly method: string;
  readonly member: ts.Symbol;
  readonly operation: OperationOptions;
}

function describeRoute(route: Route, sources: Sources, schemas: Schemas): object {
  const { id, query, body, anyBody, idempotencyKey } = route.operation;
  // The first sentence of the TSDoc is the summary.
  const [summary, ...details] = sources.description(route.member)?.split(/(?<=\.) /) ?? [];
  if (summary === undefined) throw new Error(`${route.method} ${route.path} needs a TSDoc comment`);
  const inPath = [...route.path.matchAll(/{(\w+)}/g)].map(([, name]) => ({ name, in: 'path', required: true, ...PATH_PARAMETERS[name!] }));
  const inQuery = query ? queryParameters(schemas.object(sources.type(query.name))) : [];
  const bodySchema = anyBody ? {} : body && orBatch(schemas.of(sources.type(body.name)), route.operation);
  return {
    operationId: id,
    summary,
    description: details.join(' ') || undefined,
    parameters: [...inPath, ...inQuery, ...(idempotencyKey ? [KEY_PARAMETER] : [])],
    requestBody: bodySchema && { required: !anyBody, content: { 'application/json': { schema: bodySchema, example: exampleOf(id) } } },
    responses: responses(route, route.operation.contentType ? { type: 'string' } : schemas.of(sources.resultOf(route.member))),
  };
}

function orBatch(schema: OpenApiSchema, { maxBatch }: OperationOptions): OpenApiSchema {
  return maxBatch === undefined ? schema : { oneOf: [schema, { type: 'array', items: schema, maxItems: maxBatch }] };
}

function queryParameters({ properties = {}, required = [] }: OpenApiSchema): object[] {
  return Object.entries(properties).map(([name, { description, ...schema }]) => {
    return { name, in: 'query', required: required.includes(name), description, schema };
  });
}

function responses({ method, operation }: Route, result: OpenApiSchema): object {
  const { scope = 'operate' } = operation;
  const descriptions = {
    400: 'The request is invalid. `fields` lists the problems.',
    401: 'The token is missing or wrong.',
    ...(scope !== 'any' && {
      403: `The caller lacks the scope \`${scope}\`${method === 'get' ? '' : ', or is a web page from another origin'}.`,
    }),
    ...((operation.body ?? operation.anyBody) && { 413: 'The body is too large.' }),
    ...((method === 'post' || method === 'put') && { 415: 'The body is not `application/json`.' }),
    503: 'Try again after `Retry-After`. After `outcome_unknown`, repeat the request with the same key.',
    ...operation.responses,
  };
  const headers = operation.headers && mapValues(operation.headers, (description) => ({ description, schema: { type: 'string' } }));
  return mapValues(descriptions, (description, status) =>
    Number(status) < 400
      ? { description, headers, content: content(result, operation.contentType) }
      : { description, content: content(ref('Error')) },
  );
}

export function content(schema: OpenApiSchema, type = schema.type === 'string' ? 'text/plain' : 'application/json'): object {
  return { [type]: { schema } };
}

function mapValues(record: Readonly<Record<string, string>>, map: (value: string, key: string) => object): object {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]));
}
