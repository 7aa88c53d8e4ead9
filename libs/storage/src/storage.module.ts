import { ConfigurableModuleBuilder, Inject, Logger, Module } from '@nestjs/common';
import type { ConfigurableModuleAsyncOptions, DynamicModule, OnApplicationShutdown, OnModuleInit, Provider } from '@nestjs/common';
import { resolve } from 'node:path';
import { inspect } from 'node:util';
import { hasCode, OrchdError, StorageAdapter } from './contract/index.js';
import { realClock, sleep } from './runtime/real-time.js';
import { createStorage } from './storage.factory.js';
import { resolveLockWait, resolveSetting, type StorageSettings } from './settings/storage.settings.js';
import { storageLocation } from './settings/storage-location.js';
import { unusedSettingWarnings } from './settings/unused-settings.js';

export interface StorageModuleOptions extends StorageSettings {
  /** Opens the storage while the application starts. If false, the application calls `storage.open()` itself. Default: true. */
  readonly autoOpen?: boolean;
  /** Logs a warning for each storage option or variable that has no effect, such as the URL of a storage that is not selected. Default: true. */
  readonly warnUnused?: boolean;
}

const LOCK_POLL_MS = 200;
/** This is below the default timeout of Jest and Vitest, so that a test shows the reason before it fails. */
const REPORT_WAIT_MS = 3000;
/** How long an application waits for a data directory that its own process holds, unless `lockWaitMs` is set. */
const OWN_LOCK_WAIT_MS = 10_000;

/** The storages of this process's applications that are not shutting down, by data directory. */
const running = new Map<string, StorageAdapter>();
/** The location of each storage that this module has created. A mock that replaces the provider has no entry. */
const locations = new WeakMap<StorageAdapter, string | null>();

/** A handler's thread or process must not wait forever, because the application that has started it keeps its lock. */
function lockWaitOf({ lockWaitMs }: StorageSettings): number {
  return resolveLockWait(lockWaitMs, Symbol.for('orchd.sandbox') in globalThis ? OWN_LOCK_WAIT_MS : Infinity);
}

function exclusiveDirectoryOf(settings: StorageSettings): string | null {
  const { env } = process;
  const isExclusive =
    !settings.adapter && resolveSetting('storage', settings, env) === 'wal' && !resolveSetting('shareDataDir', settings, env);
  return isExclusive ? resolve(resolveSetting('dataDir', settings, env)) : null;
}

const { ConfigurableModuleClass, MODULE_OPTIONS_TOKEN } = new ConfigurableModuleBuilder<StorageModuleOptions>()
  .setClassMethodName('forRoot')
  .build();

/** Nest keeps the options in its container, which an inspected provider can lead to. */
function withHiddenKeys(options: StorageModuleOptions): StorageModuleOptions {
  if (options?.encryptionKeys == null) return options;
  return { ...options, encryptionKeys: Object.assign([options.encryptionKeys].flat(), { [inspect.custom]: () => '[hidden]' }) };
}

/** Nest turns `useClass` and `useExisting` into a factory too. */
function hidingKeys(provider: Provider): Provider {
  if (!('useFactory' in provider) || provider.provide !== MODULE_OPTIONS_TOKEN) return provider;
  return {
    ...provider,
    useFactory: async (...args: unknown[]) => withHiddenKeys((await provider.useFactory(...args)) as StorageModuleOptions),
  };
}

function logWarning(message: string, details: object): void {
  new Logger(StorageModule.name).warn(Object.keys(details).length === 0 ? message : `${message} ${JSON.stringify(details)}`);
}

async function createModuleStorage({ autoOpen, warnUnused = true, ...settings }: StorageModuleOptions): Promise<StorageAdapter> {
  const { warn = logWarning } = settings;
  const storage = await createStorage({ ...settings, warn, lockWaitMs: lockWaitOf(settings) });
  if (warnUnused) for (const message of unusedSettingWarnings(settings)) warn(message, {});
  locations.set(storage, storageLocation(settings));
  return storage;
}

function logOpened(storage: StorageAdapter): void {
  const location = locations.get(storage);
  if (location === undefined) return;
  const { kind, durability } = storage.capabilities;
  new Logger(StorageModule.name).log(`Opened the ${kind} storage${location === null ? '' : ` at ${location}`}, durability: ${durability}`);
}

/**
 * Provides the application's {@link StorageAdapter} as a global provider. Without arguments, `forRoot()` reads `ORCHD_STORAGE` and the related
 * variables. To choose in code, use `forRoot({ storage: 'memory' })`, `forRoot({ adapter })` or `forRootAsync({ inject, useFactory })`.
 *
 * The storage is open before any module's `onApplicationBootstrap` runs. It is closed last, in `onApplicationShutdown`.
 */
@Module({
  providers: [
    {
      provide: StorageAdapter,
      inject: [MODULE_OPTIONS_TOKEN],
      useFactory: createModuleStorage,
    },
  ],
  exports: [StorageAdapter],
})
export class StorageModule extends ConfigurableModuleClass implements OnModuleInit, OnApplicationShutdown {
  #isStoppedBySignal = false;
  #isClosing = false;
  #initialized: Promise<void> | undefined;

  constructor(
    private readonly storage: StorageAdapter,
    @Inject(MODULE_OPTIONS_TOKEN) private readonly options: StorageModuleOptions,
  ) {
    super();
  }

  static override forRoot(options: StorageModuleOptions = {}): DynamicModule {
    return { ...super.forRoot(withHiddenKeys(options)), global: true };
  }

  static override forRootAsync(options: ConfigurableModuleAsyncOptions<StorageModuleOptions>): DynamicModule {
    const module = super.forRootAsync(options);
    return { ...module, providers: module.providers?.map(hidingKeys), global: true };
  }

  onModuleInit(): Promise<void> {
    return (this.#initialized ??= this.#initialize());
  }

  /** From now on, another application of this process waits for the data directory, however long the shutdown takes. */
  onModuleDestroy(): void {
    for (const [directory, storage] of running) if (storage === this.storage) running.delete(directory);
  }

  async #initialize(): Promise<void> {
    if (this.options.autoOpen === false) return;
    this.storage.subscribe((event) => {
      if (event.type === 'failed')
        new Logger(StorageModule.name).error(`${event.error.message}; this process accepts no more jobs and must be restarted`);
    });
    try {
      await this.#openOrExplain();
    } catch (error) {
      if (!this.#isStoppedBySignal) throw error;
      // A signal interrupted the wait. Nest terminates the process with that signal, so there is no error to report.
      await new Promise<never>(() => undefined);
    }
    logOpened(this.storage);
  }

  async #openOrExplain(): Promise<void> {
    const { clock = realClock, lockWaitMs, warn } = this.options;
    const directory = exclusiveDirectoryOf(this.options);
    let deadlock: OrchdError | undefined;
    const cancelReport = clock.setTimer(REPORT_WAIT_MS, () => {
      const { reason } = this.storage.health();
      // Nest's logger is off in most commands and tests, and `bufferLogs` holds its output back until the application has started.
      if (reason && !warn) process.stderr.write(`orchd: the application starts when its storage is open: ${reason}\n`);
    });
    const cancelCheck = clock.setTimer(OWN_LOCK_WAIT_MS, () => {
      if (directory === null || running.get(directory)?.health().state !== 'open' || resolveLockWait(lockWaitMs, 0) > 0) return;
      const remedy = 'Call close() on that application first, or give each one its own dataDir';
      deadlock = new OrchdError('storage_locked', `${directory} is already open in another Nest application of this process. ${remedy}`);
      this.storage.close().catch(() => undefined);
    });
    try {
      await this.#open();
    } catch (error) {
      throw deadlock ?? error;
    } finally {
      cancelReport();
      cancelCheck();
    }
    // The lock may have been released just after the check.
    if (deadlock) throw deadlock;
    if (directory !== null) running.set(directory, this.storage);
  }

  /** The WAL adapter waits for its own lock. This loop does the same for custom adapters that reject with `storage_locked` instead. */
  async #open(): Promise<void> {
    const giveUpAt = performance.now() + lockWaitOf(this.options);
    for (let hasWarned = false; ; hasWarned = true) {
      try {
        return await this.storage.open();
      } catch (error) {
        if (!hasCode(error, 'storage_locked') || performance.now() >= giveUpAt) throw error;
        if (!hasWarned) logWarning(`${error.message}; waiting for that process to exit`, {});
      }
      await sleep(LOCK_POLL_MS);
      if (this.#isClosing) throw new OrchdError('not_open', 'the application was shut down while it was waiting for the storage lock');
    }
  }

  async onApplicationShutdown(signal?: string): Promise<void> {
    this.#isClosing = true;
    this.#isStoppedBySignal = signal !== undefined;
    await this.storage.close();
  }
}
