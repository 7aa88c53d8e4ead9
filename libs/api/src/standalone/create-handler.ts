import { InvalidArgumentError, type Queue } from '@orchd/queue/standalone';
import { RemoteWorkers } from '@orchd/queue/internal';
import { checkObject, checkOptions, inCleanContext, is, type OptionChecks } from '@orchd/storage/internal';
import { existsSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import type { CreateHandlerOptions, HttpHandler, ServeApi } from './handler-types.js';

/** The location in the published package, relative to this file. */
const BUNDLE = '../../service/app/embedded-api.js';
const IS_BUNDLED =
  'orchd/http loads files from the installed package, so exclude orchd from the bundle and deploy it in node_modules ' +
  "(esbuild: --external:orchd; Next.js: serverExternalPackages: ['orchd'])";
const IGNORES_CREATE_CONNECTION =
  'orchd/http cannot run in this runtime, because its http.request ignores the option createConnection. Use Node.js';

/** `OrchdApiModule` checks the values that this table lets through. */
const OPTIONS: OptionChecks<CreateHandlerOptions<object>> = {
  path: is.matching(/^[\w.~@/-]*$/),
  identify: is.anything,
  token: is.anything,
  tokens: (field, tokens: unknown) => {
    if (!Array.isArray(tokens)) throw new InvalidArgumentError(field, 'must be an array');
  },
  redact: is.anything,
  takesJobs: is.boolean,
  remoteWorkers: checkObject,
};

/**
 * Serves the HTTP API, the dashboard and the metrics of a queue inside your own server, without Nest.
 *
 * Rejects with `invalid_argument` if an option is invalid or unknown, or if none of `identify`, `token` and `tokens` controls access. It
 * also rejects if a bundler has included orchd in the application's bundle.
 *
 * @param queue a queue from `createQueue`
 */
export async function createHandler<HostRequest extends object = IncomingMessage | Request>(
  queue: Queue,
  options: CreateHandlerOptions<HostRequest>,
): Promise<HttpHandler> {
  if ((queue as Queue | undefined)?.internals === undefined) {
    throw new InvalidArgumentError('queue', 'must be the queue that createQueue resolves with');
  }
  checkObject('options', options);
  checkOptions('createHandler', options, OPTIONS);
  if (!('token' in options) && options.tokens === undefined && options.identify === undefined) {
    throw new InvalidArgumentError('identify', 'must be set, unless `token` or `tokens` controls access');
  }
  if (!usesCreateConnection()) throw new Error(IGNORES_CREATE_CONNECTION);
  // An application may create the handler during its first request, whose context must not leak into timers.
  return inCleanContext(async () => {
    const serveApi = await loadBundle();
    const { storage, log } = queue.internals;
    // The bundle has its own copy of the queue's classes, so this copy creates every object that has state (ADR 0055).
    const remoteWorkers = new RemoteWorkers(storage, queue.registry, queue, queue.workerPool, { log, ...options.remoteWorkers });
    return serveApi({ queue, storage, remoteWorkers, log }, options);
  });
}

/**
 * Requests reach the controllers over connections in memory. A runtime that ignores `createConnection` would send them to localhost:80
 * instead, with their cookies. The probe is never sent, and its address is a regular file, so it cannot reach any server.
 */
function usesCreateConnection(): boolean {
  let isUsed = false;
  const createConnection = (): PassThrough => {
    isUsed = true;
    return new PassThrough();
  };
  const probe = request({ socketPath: process.execPath, createConnection });
  probe.on('error', () => undefined).destroy();
  return isUsed;
}

/** The service's bundle contains the controllers together with Nest and Fastify, so the application needs neither. */
async function loadBundle(): Promise<ServeApi> {
  const file = new URL(BUNDLE, import.meta.url);
  if (!existsSync(file)) throw new Error(IS_BUNDLED);
  const { serveApi } = (await import(/* webpackIgnore: true */ file.href)) as { serveApi: ServeApi };
  return serveApi;
}
