import { ManualClock, type StorageFixture } from '../../testing/index.js';
import { MemoryDisk } from './log/disk/memory-disk.fixture.js';
import { MemoryFileSystem } from './log/disk/memory-file-system.fixture.js';
import { WalStorageAdapter, type WalStorageOptions } from './index.js';

type Settings = Pick<WalStorageOptions, 'fsync' | 'segmentBytes' | 'maxWaitingBytes' | 'maxMemoryBytes' | 'random'>;

/** A log on a simulated machine. The test controls its power and its clock. */
export class WalFixture implements StorageFixture {
  readonly disk = new MemoryDisk();
  readonly clock = new ManualClock();
  readonly warnings: string[] = [];
  adapter: WalStorageAdapter;
  fs: MemoryFileSystem;

  constructor(private readonly settings: Settings = { segmentBytes: 64 * 1024 }) {
    this.fs = new MemoryFileSystem(this.disk);
    this.adapter = this.#boot();
  }

  async advance(ms: number): Promise<void> {
    this.clock.advance(ms);
  }

  async jumpWall(ms: number): Promise<void> {
    this.clock.jumpWall(ms);
  }

  async reopen(): Promise<WalStorageAdapter> {
    await this.adapter.close();
    return this.start();
  }

  /** Causes the worst crash that the declared class survives: a power cut with fsync `always`, and a killed process otherwise. */
  async crash(): Promise<WalStorageAdapter> {
    if ((this.settings.fsync ?? 'always') === 'always') this.disk.cutPower();
    else this.disk.kill();
    return this.start();
  }

  async dispose(): Promise<void> {
    await this.adapter.close();
  }

  /** Opens the directory as a new process would. */
  start(): Promise<WalStorageAdapter> {
    this.fs = new MemoryFileSystem(this.disk);
    this.adapter = this.#boot();
    return this.adapter.open().then(() => this.adapter);
  }

  #boot(): WalStorageAdapter {
    const warn = (message: string) => {
      this.warnings.push(message);
    };
    return new WalStorageAdapter({ dir: '/data', fs: this.fs, clock: this.clock, warn, ...this.settings });
  }
}
