import { Module, RequestMethod, type INestApplication, type LoggerService, type ModuleMetadata } from '@nestjs/common';
import { NestFactory, type AbstractHttpAdapter } from '@nestjs/core';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { QueueModule } from '@orchd/queue';
import { StorageModule } from '@orchd/storage';
import { PAGE } from './access/access.guard.js';
import type { OrchdApiOptions } from './api-options.js';
import { JOB_CONTROLLERS, MONITORING_CONTROLLERS, OrchdApiModule } from './api.module.js';
import { SCOPES, type NamedToken, type Scope } from './access/caller.js';
import { requiredScope } from './http/operation.js';

/** Has one token for each scope, which is named after it. */
export const TOKENS: readonly NamedToken[] = SCOPES.map((scope) => ({ name: scope, scopes: [scope], token: `the-secret-for-${scope}` }));

export function as(scope: Scope): Record<string, string> {
  return { authorization: `Bearer the-secret-for-${scope}` };
}

/** Lists every route except the dashboard's files, so that a test over this list also covers routes that are added later. */
export const ROUTES = [...MONITORING_CONTROLLERS, ...JOB_CONTROLLERS]
  .filter((controller) => Reflect.getMetadata(PAGE, controller) !== true)
  .flatMap((controller) =>
    Object.values(Object.getOwnPropertyDescriptors(controller.prototype)).flatMap(({ value: handler }: { value?: object }) => {
      if (handler === undefined || !Reflect.hasMetadata('method', handler)) return [];
      const segments = [controller, handler].flatMap((target) => (Reflect.getMetadata('path', target) as string).split('/'));
      const method = RequestMethod[Reflect.getMetadata('method', handler) as RequestMethod];
      return [{ method, path: `/${segments.filter(Boolean).join('/')}`, scope: requiredScope(handler) }];
    }),
  );

interface Extras extends Pick<ModuleMetadata, 'imports' | 'providers'> {
  readonly adapter?: AbstractHttpAdapter;
  readonly logger?: LoggerService;
  readonly rawBody?: boolean;
}

export interface TestApi {
  readonly app: INestApplication;
  readonly url: string;
  readonly call: <Body = Record<string, unknown>>(
    method: string,
    path: string,
    headers?: Record<string, string>,
    json?: unknown,
  ) => Promise<{ status: number; text: string; body: Body }>;
}

/** Starts an application with the API on the memory storage. The caller closes `app`. */
export async function startApi(
  options: OrchdApiOptions,
  { adapter, logger, rawBody, imports = [], providers }: Extras = {},
): Promise<TestApi> {
  @Module({
    imports: [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), OrchdApiModule.forRoot(options), ...imports],
    providers: providers ?? [],
  })
  class Application {}
  const app = await NestFactory.create(Application, adapter ?? new FastifyAdapter(), { logger: logger ?? false, rawBody });
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  return {
    app,
    url,
    call: async (method, path, headers = {}, json) => {
      const sent =
        json === undefined ? { headers } : { headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(json) };
      const response = await fetch(url + path, { method, ...sent });
      const text = await response.text();
      const isJson = response.headers.get('content-type')?.includes('json');
      return { status: response.status, text, body: (isJson ? JSON.parse(text) : {}) as never };
    },
  };
}
