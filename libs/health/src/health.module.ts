import { Module, type DynamicModule, type Type } from '@nestjs/common';
import { HealthIndicatorService, TerminusModule } from '@nestjs/terminus';
import { HealthController } from './health.controller.js';
import { StorageHealthIndicator } from './storage.health.js';
import { WorkerPoolHealthIndicator } from './worker-pool.health.js';

// The peer range includes Terminus 10, so that an application that has it can install orchd and use the other modules.
if (HealthIndicatorService === undefined)
  throw new Error('orchd/health needs Terminus 11, even on Nest 10: npm install @nestjs/terminus@11');

/** The options of `HealthModule.forRoot`. */
export interface HealthModuleOptions {
  /** Decorators to apply to both probes, such as `[Public(), SkipThrottle()]` to exempt them from global guards. Default: none. */
  readonly decorators?: readonly MethodDecorator[];
}

/**
 * Provides health indicators for a Nest application with `StorageModule`. They also check `QueueModule` and `WorkerPoolModule` if present.
 * To use them in your own controller, import the module without `forRoot`.
 */
@Module({
  // Failed checks are not logged, because probes repeat every few seconds.
  imports: [TerminusModule.forRoot({ logger: false })],
  providers: [StorageHealthIndicator, WorkerPoolHealthIndicator],
  exports: [StorageHealthIndicator, WorkerPoolHealthIndicator, TerminusModule],
})
export class HealthModule {
  /** Also mounts `GET /healthz` and `GET /readyz`. */
  static forRoot({ decorators = [] }: HealthModuleOptions = {}): DynamicModule {
    if (decorators.length === 0) return { module: HealthModule, controllers: [HealthController] };
    // The provider keeps `app.get(HealthController)` working.
    return { module: HealthModule, controllers: [decoratedController(decorators)], providers: [HealthController] };
  }
}

/** Decorates copies of the methods in a subclass, so that the decorators do not leak into another application in the same process. */
function decoratedController(decorators: readonly MethodDecorator[]): Type {
  class Decorated extends HealthController {
    constructor(...services: ConstructorParameters<typeof HealthController>) {
      super(...services);
      // Guards compare `context.getClass()` with `HealthController`. Nest 12 reads `constructor` only if it does not know the prototype.
      Object.setPrototypeOf(
        this,
        Object.defineProperty(Object.create(Decorated.prototype) as object, 'constructor', { value: HealthController }),
      );
    }
  }
  for (const name of ['live', 'ready'] as const) {
    const original: () => unknown = Reflect.get(HealthController.prototype, name);
    function copy(this: HealthController): unknown {
      return original.call(this);
    }
    for (const key of Reflect.getMetadataKeys(original)) Reflect.defineMetadata(key, Reflect.getMetadata(key, original), copy);
    let descriptor: PropertyDescriptor = {
      value: Object.defineProperty(copy, 'name', { value: name }),
      writable: true,
      configurable: true,
    };
    for (const decorate of decorators) descriptor = decorate(Decorated.prototype, name, descriptor) ?? descriptor;
    Object.defineProperty(Decorated.prototype, name, descriptor);
  }
  return Object.defineProperty(Decorated, 'name', { value: HealthController.name });
}
