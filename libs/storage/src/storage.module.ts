import { ConfigurableModuleBuilder, Inject, Logger, Module } from '@nestjs/common';
import type { ConfigurableModuleAsyncOptions, DynamicModule, OnApplicationShutdown, OnModuleInit } from '@nestjs/common';
import { hasCode, OrchdError, StorageAdapter } from './contract/index.js';
import { sleep } from './contract/real-time.js';
import { createStorage } from './storage.factory.js';
import { resolveLockWait, type StorageSettings } from './settings/storage.settings.js';
import { unusedSettingWarnings } from './settings/unused-settings.js';

export interface StorageModuleOptions extends StorageSettings {
  /** Opens the storage while the application starts. If false, the application calls `storage.open()` itself. Default: true. */
  readonly autoOpen?: boolean;
  /** Logs a warning for each storage option or variable that has no effect, such as the URL of a storage that is not selected. Default: true. */
  readonly warnUnused?: boolean;
}

const LOCK_POLL_MS = 200;

const { ConfigurableModuleClass, MODULE_OPTIONS_TOKEN } = new ConfigurableModuleBuilder<StorageModuleOptions>()
  .setClassMethodName('forRoot')
  .build();

function logWarning(message: string, details: object): void {
  new Logger(StorageModule.name).warn(Object.keys(details).length === 0 ? message : `${message} ${JSON.stringify(details)}`);
}

async function createModuleStorage({ autoOpen, warnUnused = true, ...settings }: StorageModuleOptions): Promise<StorageAdapter> {
  const { warn = logWarning } = settings;
  const storage = await createStorage({ ...settings, warn, lockWaitMs: resolveLockWait(settings.lockWaitMs, Infinity) });
  if (warnUnused) for (const message of unusedSettingWarnings(settings)) warn(message, {});
  return storage;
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

  constructor(
    private readonly storage: StorageAdapter,
    @Inject(MODULE_OPTIONS_TOKEN) private readonly options: StorageModuleOptions,
  ) {
    super();
  }

  static override forRoot(options: StorageModuleOptions = {}): DynamicModule {
    return { ...super.forRoot(options), global: true };
  }

  static override forRootAsync(options: ConfigurableModuleAsyncOptions<StorageModuleOptions>): DynamicModule {
    return { ...super.forRootAsync(options), global: true };
  }

  async onModuleInit(): Promise<void> {
    if (this.options.autoOpen === false) return;
    this.storage.subscribe((event) => {
      if (event.type === 'failed')
        new Logger(StorageModule.name).error(`${event.error.message}; this process accepts no more jobs and must be restarted`);
    });
    try {
      await this.#open();
    } catch (error) {
      if (!this.#isStoppedBySignal) throw error;
      // A signal interrupted the wait. Nest terminates the process with that signal, so there is no error to report.
      await new Promise<never>(() => undefined);
    }
  }

  /** The WAL adapter waits for its own lock. This loop does the same for custom adapters that reject with `storage_locked` instead. */
  async #open(): Promise<void> {
    const giveUpAt = performance.now() + resolveLockWait(this.options.lockWaitMs, Infinity);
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
