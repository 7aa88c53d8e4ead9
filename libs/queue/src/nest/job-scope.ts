import { ContextIdFactory, ModuleRef, type ContextId, type DiscoveryService } from '@nestjs/core';
import { REQUEST_CONTEXT_ID } from '@nestjs/core/router/request/request-constants.js';
import type { Job } from '../job/job.js';

export type Provider = ReturnType<DiscoveryService['getProviders']>[number];

/** The fields of a job that can identify a tenant. */
const TENANT_FIELDS: readonly (keyof Job)[] = ['payload', 'meta', 'group', 'queue', 'type'];

/** Creates a provider that is not a singleton, with the same `REQUEST` as Nest's router would give it. */
export function resolveFor<T>(provider: Provider, request: object, contextId: ContextId = ContextIdFactory.create()): Promise<T> {
  // Another module may use the same token for a different class.
  const moduleRef = provider.host!.getProviderByKey<ModuleRef>(ModuleRef).instance;
  const { payload } = contextId;
  const merged = payload ? { ...request, ...payload } : request;
  // This lets the application find the job's other providers with `ContextIdFactory.getByRequest`.
  for (const each of [request, merged]) Reflect.defineProperty(each, REQUEST_CONTEXT_ID, { value: contextId });
  moduleRef.registerRequestByContextId(provider.isDependencyTreeDurable() ? (payload ?? request) : merged, contextId);
  return moduleRef.resolve<T>(provider.token, contextId, { strict: true });
}

/**
 * Asks the application's `ContextIdStrategy` for the context of a job. Returns undefined if the strategy understands only HTTP requests. Such a
 * strategy either throws, or finds no header and would give the jobs of all tenants the same durable providers.
 */
export function contextIdOf(job: Job, { token }: Provider): ContextId | undefined {
  const read = new Set<string>();
  const watched = new Proxy(job, {
    get(target, name): unknown {
      if (typeof name === 'string') read.add(name);
      return Reflect.get(target, name);
    },
  });
  try {
    const contextId = ContextIdFactory.getByRequest(watched, []);
    // A strategy may read the request only when its resolver is called.
    contextId.getParent?.({ token, isTreeDurable: true });
    return read.size === 0 || TENANT_FIELDS.some((field) => read.has(field)) ? contextId : undefined;
  } catch {
    return undefined;
  }
}
