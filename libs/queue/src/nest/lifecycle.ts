import { Injectable, Module, Optional, type Type } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { OrchdError, StorageAdapter, StorageModule } from '@orchd/storage';
import { clearTimeout, setTimeout } from '../real-timers.js';
import { HandlerExplorer } from './handler-explorer.js';
import { nestLog } from './nest-log.js';

/** How long a call waits for `init()`. This is below the default timeout of Jest and Vitest, so that a test shows the error. */
const INIT_WAIT_MS = 3000;
/** Bootstrap hooks that have used the queue and take longer than this may be waiting for a job. */
const HOOK_WAIT_MS = 5000;
/** An application may run its migrations before it calls `init()`. */
const IDLE_WAIT_MS = 20_000;
const REMINDER_MS = 60_000;
const WAITING_METHODS = ['enqueueAndWait', 'waitFor', 'result', 'untilEmpty'];
/** A hook that only sets up schedules and queues does not wait for a job. */
const SETUP_METHODS = ['put', 'pause', 'resume', 'delete'];
const NOT_INITIALIZED =
  'the Nest application has not been initialized. Call app.init() or app.listen() before using the queue. ' +
  'A provider must use it in a hook such as onModuleInit instead of its factory';
const NEVER_STARTED =
  `The Nest application has not been initialized after ${IDLE_WAIT_MS} ms, so it runs no jobs or schedules yet. ` +
  'Call app.init() or app.listen(), even if you call app.startAllMicroservices()';
const EARLY_WAIT = 'No worker of this process runs during onModuleInit. Wait for jobs in onApplicationBootstrap instead';
const slowHooks = (ms: number): string => `The onApplicationBootstrap hooks have not finished after ${ms} ms`;
const NO_WORKERS =
  'No job runs until they have. If a hook never finishes or waits for a scheduled run, inject WorkerPool and call this.workerPool.start() ' +
  'in that hook, once it is safe to run jobs';

type Methods = Record<string, (...args: unknown[]) => unknown>;
type SyncMethod<T> = {
  [K in keyof T]: T[K] extends (...args: never[]) => infer R ? (R extends Promise<unknown> ? never : K) : never;
}[keyof T];

/** Makes early calls wait for the application, and keeps jobs from running during its startup and shutdown hooks. */
@Injectable()
export class Lifecycle {
  /** `WorkerPoolModule` sets this. `start` is absent if the application starts the workers itself. */
  workers: { start?: () => Promise<void>; hasStarted(): boolean; stopClaiming(): void } | undefined;
  #phase: 'created' | 'init' | 'bootstrap' | 'finished' = 'created';
  /** These release the waiting calls, clear the timers and remove the wrappers. */
  readonly #onFinish: (() => void)[] = [];
  readonly #readIds = new Set<unknown>();
  /** Whether a call has come before any hook. A later wait then probably belongs to a consumer too, and must not start the workers. */
  #hasConsumers = false;
  #isUsedByHooks = false;
  #hookTimer: NodeJS.Timeout | undefined;

  constructor(
    private readonly explorer: HandlerExplorer,
    @Optional() private readonly storage?: StorageAdapter,
    @Optional() private readonly modules?: ModulesContainer,
  ) {}

  /** Wraps the object's asynchronous methods until the application has started, so that later calls cost nothing. */
  deferCalls<T extends object>(target: T, synchronous: Record<SyncMethod<T>, true>): T {
    const own = target as Methods;
    const prototype = Object.getPrototypeOf(target) as Methods;
    for (const [name, descriptor] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (!descriptor.value || name === 'constructor' || name in synchronous) continue;
      const value = (...args: unknown[]): unknown => {
        const call = (): unknown => prototype[name]!.apply(target, args);
        return this.#before(name, args[0])?.then(call) ?? call();
      };
      Object.defineProperty(own, name, { ...descriptor, value });
      // A test may have replaced the wrapper with a spy.
      this.#onFinish.push(() => own[name] === value && Reflect.deleteProperty(own, name));
    }
    return target;
  }

  /** Nest runs no hooks in an application that only starts its microservices. */
  expectInit(): void {
    // Tests often only compile a module. The timer would keep it in memory, and Jest fails a run that logs after its tests.
    if (process.env.NODE_ENV === 'test' || process.env.JEST_WORKER_ID) return;
    this.#after(IDLE_WAIT_MS, () => {
      if (this.#phase === 'created' && !this.workers?.hasStarted()) nestLog('WorkerPool').warn(NEVER_STARTED);
    }).unref();
  }

  beforeInit(): void {
    // Nest 11 runs the hooks of a microservice twice.
    if (this.#phase === 'created') this.#phase = 'init';
  }

  beforeBootstrap(): void {
    if (this.#phase !== 'init') return;
    this.#phase = 'bootstrap';
    const start = this.workers?.start;
    if (!start) return;
    this.#hookTimer = this.#after(HOOK_WAIT_MS, () => {
      if (this.workers?.hasStarted()) return;
      if (!this.#isUsedByHooks) return this.#remind(HOOK_WAIT_MS);
      nestLog('WorkerPool').warn(
        `${slowHooks(HOOK_WAIT_MS)} and may be waiting for a job, so the workers do not wait for them. To prevent that, set autoStart: false`,
      );
      // `afterBootstrap` tries again, and reports the error.
      start().catch(() => undefined);
    });
  }

  async afterBootstrap(): Promise<void> {
    this.#finish();
    await this.workers?.start?.();
  }

  beforeDestroy(): void {
    this.#finish();
    this.workers?.stopClaiming();
    this.#storageModule()?.onModuleDestroy();
  }

  /** No timer can start the workers here, because jobs would overtake a hook that runs a long migration. */
  #remind(waitedMs: number): void {
    if (this.workers?.hasStarted()) return;
    nestLog('WorkerPool').warn(`${slowHooks(waitedMs)}. ${NO_WORKERS}`);
    // If a hook throws, nothing clears this timer, and the process must still be able to exit.
    this.#after(REMINDER_MS, () => this.#remind(waitedMs + REMINDER_MS)).unref();
  }

  /** Returns what a call has to wait for, if anything. */
  #before(method: string, id: unknown): Promise<void> | undefined {
    if (this.#phase === 'finished') return undefined;
    // A program that opens the storage itself does not have to call `init()`.
    if (this.#phase === 'created') return this.storage?.health().state === 'closed' ? this.#untilInitialized() : undefined;
    if (!this.#isUsedByHooks && !SETUP_METHODS.includes(method)) {
      this.#isUsedByHooks = true;
      this.#hookTimer?.refresh();
    }
    if (this.#phase === 'init') {
      if (this.workers && !this.#hasConsumers && WAITING_METHODS.includes(method)) nestLog('WorkerPool').warn(EARLY_WAIT);
      return this.#prepare();
    }
    if (this.#hasConsumers) return undefined;
    const isPolling = method === 'get' && this.#readIds.has(id);
    if (method === 'get') this.#readIds.add(id);
    // Reading a job before and after creating it is not polling.
    else if (method.startsWith('enqueue')) this.#readIds.clear();
    return isPolling || WAITING_METHODS.includes(method) ? this.workers?.start?.() : undefined;
  }

  async #untilInitialized(): Promise<void> {
    this.#hasConsumers = true;
    await new Promise<void>((resolve) => {
      this.#onFinish.push(resolve);
      this.#after(INIT_WAIT_MS, resolve);
    });
    if (this.#phase === 'created') throw new OrchdError('starting', NOT_INITIALIZED);
    if (this.#phase === 'init') await this.#prepare();
  }

  /** The caller may be a hook that Nest runs before those of orchd, so waiting for them could deadlock. This does their work instead. */
  async #prepare(): Promise<void> {
    await this.#storageModule()?.onModuleInit();
    await this.explorer.registerEarly();
  }

  #storageModule(): StorageModule | undefined {
    return Array.from(this.modules?.values() ?? []).find(({ metatype }) => metatype === StorageModule)?.instance as never;
  }

  #after(ms: number, run: () => void): NodeJS.Timeout {
    const timer = setTimeout(run, ms);
    this.#onFinish.push(() => clearTimeout(timer));
    return timer;
  }

  #finish(): void {
    this.#phase = 'finished';
    for (const run of this.#onFinish.splice(0)) run();
  }
}

/** Since 12.8, Nest orders hooks by a priority before the distance, and raises it for global modules and those that they inject from. */
function pinPriority(module: object, priority: number): void {
  Object.defineProperty(module, 'hooksPriority', { get: () => priority, set: () => undefined, configurable: true });
}

function edgeModule(distance: number): Type {
  @Module({})
  class OrchdLifecycleModule {
    constructor(
      private readonly lifecycle: Lifecycle,
      @Optional() modules?: ModulesContainer,
    ) {
      for (const module of modules?.values() ?? []) {
        // `createHandlerOptions` may depend on the hooks of global and nested modules, so the explorer must not move ahead of them.
        if (module.hasProvider(HandlerExplorer)) pinPriority(module, 0);
        if (module.metatype !== OrchdLifecycleModule) continue;
        module.distance = distance;
        pinPriority(module, distance);
      }
    }

    onModuleInit(): void {
      this.lifecycle.beforeInit();
    }

    onApplicationBootstrap(): Promise<void> | void {
      return distance > 0 ? this.lifecycle.beforeBootstrap() : this.lifecycle.afterBootstrap();
    }

    onModuleDestroy(): void {
      this.lifecycle.beforeDestroy();
    }
  }
  return OrchdLifecycleModule;
}

/**
 * The hooks of these modules run before and after all others. Nest starts the modules that are farthest from the root module first. It destroys
 * the nearest first since Nest 11, and the farthest first in Nest 10.
 */
export const EDGE_MODULES = [edgeModule(Infinity), edgeModule(-1)];
