import { Injectable, Optional, type OnModuleInit, type Type } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { InvalidArgumentError } from '@orchd/storage/core';
import { isMiddlewareClass } from '../middleware/chain.js';

interface Instance {
  use(...args: unknown[]): unknown;
}

/** Looks up the providers that middleware options list by class. The lookup is deferred, so that middleware can inject `QueueService`. */
@Injectable()
export class InjectedMiddleware implements OnModuleInit {
  readonly #lookups: (() => Instance)[] = [];

  // The reference is missing only if two copies of Nest are loaded. The DiscoveryService factory reports that.
  constructor(@Optional() private readonly moduleRef?: ModuleRef) {}

  /** Replaces each class in the list with a function that calls its provider. */
  resolve<List extends readonly unknown[]>(field: string, entries: List | undefined): List | undefined {
    if (!Array.isArray(entries)) return entries;
    return entries.map((entry: unknown, i) => {
      if (!isMiddlewareClass(entry)) return entry;
      let instance: Instance | undefined;
      const lookUp = (): Instance => (instance ??= this.#instanceOf(`${field}[${i}]`, entry));
      this.#lookups.push(lookUp);
      return (...args: unknown[]) => lookUp().use(...args);
    }) as unknown as List;
  }

  /** A mistake makes the application fail to start, instead of failing its first job. */
  onModuleInit(): void {
    for (const lookUp of this.#lookups) lookUp();
  }

  #instanceOf(field: string, type: Type): Instance {
    let instance: Partial<Instance> | null;
    try {
      instance = this.moduleRef!.get(type, { strict: false });
    } catch {
      throw new InvalidArgumentError(field, `${type.name} must be a singleton in the providers of a module`);
    }
    if (typeof instance?.use !== 'function') throw new InvalidArgumentError(field, `${type.name} must have a method \`use\``);
    return instance as Instance;
  }
}
