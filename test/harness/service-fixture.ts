import { afterAll, afterEach } from '@jest/globals';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RedisFixture, SUITE_STORAGE } from './redis.js';
import { ServiceProcess, type Launch } from './service-process.js';

/** How long a killed process keeps its jobs before another process can claim them. */
const REDIS_LEASE_MS = '2000';

export interface ServiceOptions extends Partial<Launch> {
  /** Defaults to a new directory. Pass an earlier service's directory to restart on its data. On Redis it selects a namespace. */
  readonly dataDir?: string;
  /** Defaults to `SUITE_STORAGE`. */
  readonly storage?: string;
  /** Defaults to 0, which picks a free port. */
  readonly port?: number;
}

/**
 * Manages the services and temporary directories of a test file. They are killed and removed after each test, or after the last test if the
 * lifetime is `file`.
 */
export class ServiceFixture {
  readonly #services: ServiceProcess[] = [];
  readonly #folders: string[] = [];
  readonly #shared = new Map<string, ServiceProcess>();
  readonly #sharedFolders: string[] = [];
  /** This is null unless the suite runs on Redis. */
  readonly #redis: RedisFixture | null;

  constructor(lifetime: 'test' | 'file' = 'test') {
    this.#redis = SUITE_STORAGE === 'redis' ? new RedisFixture() : null;
    (lifetime === 'test' ? afterEach : afterAll)(() => cleanUp(this.#services, this.#folders));
    afterAll(() => cleanUp([...this.#shared.values()], this.#sharedFolders));
  }

  folder(): string {
    return newFolder(this.#folders);
  }

  /** Starts the service without waiting for it. */
  launch(options: ServiceOptions = {}): ServiceProcess {
    return this.launchBare(this.#launchFor(options));
  }

  /** Starts the service with exactly these flags. */
  launchBare(launch: Launch): ServiceProcess {
    const service = new ServiceProcess(launch);
    this.#services.push(service);
    return service;
  }

  /** Runs a client command against a service, and resolves when it has exited. */
  async command(service: ServiceProcess, ...flags: string[]): Promise<ServiceProcess> {
    const command = this.launchBare({ flags, env: { ORCHD_URL: service.url } });
    await command.exited;
    return command;
  }

  /** Resolves when the service is ready. */
  start(options: ServiceOptions = {}): Promise<ServiceProcess> {
    return this.launch(options).ready();
  }

  /** Resolves with the one service that the file's tests share for these flags. Use it unless a test stops it or needs an empty storage. */
  shared(...flags: string[]): Promise<ServiceProcess> {
    const key = flags.join(' ');
    const service = this.#shared.get(key) ?? new ServiceProcess(this.#launchFor({ flags, dataDir: newFolder(this.#sharedFolders) }));
    this.#shared.set(key, service);
    return service.ready();
  }

  #launchFor({ flags = [], storage = SUITE_STORAGE, dataDir, port = 0, ...rest }: ServiceOptions): Launch {
    return { ...rest, flags: ['--port', String(port), '--storage', storage, ...this.#storageFlags(storage, dataDir), ...flags] };
  }

  #storageFlags(storage: string, dataDir: string | undefined): string[] {
    if (storage === 'memory' && dataDir === undefined) return [];
    const folder = dataDir ?? this.folder();
    if (storage !== 'redis' || this.#redis === null) return ['--data-dir', folder];
    return [...this.#redis.flagsFor(folder), '--lease-ms', REDIS_LEASE_MS];
  }
}

function newFolder(folders: string[]): string {
  const folder = mkdtempSync(join(tmpdir(), 'orchd-e2e-'));
  folders.push(folder);
  return folder;
}

async function cleanUp(services: ServiceProcess[], folders: string[]): Promise<void> {
  await Promise.all(services.splice(0).map((service) => service.kill()));
  for (const folder of folders.splice(0)) {
    chmodSync(folder, 0o700);
    rmSync(folder, { recursive: true, force: true });
  }
}
