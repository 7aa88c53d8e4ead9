import type { StorageAdapter } from '../contract/index.js';

/**
 * An empty storage for one case, with the operations that the case needs to control it. The adapter's capabilities determine which of the
 * optional methods are required. If a required method is missing, the case fails instead of being skipped.
 */
export interface StorageFixture {
  /** The adapter under test, which has not been opened yet. */
  readonly adapter: StorageAdapter;
  /**
   * Advances the storage's clock by whole milliseconds. An adapter with `shared: false` takes a {@link Clock}, so advance its
   * `ManualClock`. A shared adapter uses its server's clock, so wait for that long.
   */
  advance(ms: number): Promise<void>;
  /**
   * Multiplies the delays in the cases, for a storage with a real clock. The default, 1, suits a local server on which a call or a restart
   * takes at most 100 ms.
   */
  readonly timeScale?: number;
  /** Moves only the wall clock. It is required if `shared` is false. */
  jumpWall?(ms: number): Promise<void>;
  /** Closes the newest adapter cleanly and opens another one on the same data. It is required if `persistent` is true. */
  reopen?(): Promise<StorageAdapter>;
  /**
   * Simulates a crash, and opens another adapter on the remaining data. The crash must lose everything that the declared durability does
   * not promise to keep: a power cut for `fsync`, kill -9 for `os`. Later writes of the old adapter must not reach the new adapter's data.
   * It is required if `persistent` is true.
   */
  crash?(): Promise<StorageAdapter>;
  /** Opens another client of the same data, as another process would. It is required if `shared` is true. */
  second?(): Promise<StorageAdapter>;
  /** Closes every adapter that the fixture created, whatever its state, and deletes the data. */
  dispose(): Promise<void>;
}

export interface StorageFixtureFactory {
  create(): Promise<StorageFixture> | StorageFixture;
  /** Runs each random walk with at most this many seeds, because the walks take most of the kit's time. By default all seeds run. */
  readonly seeds?: number;
  /**
   * An adapter with the same capabilities as those that `create` returns. The kit never opens it. Jest needs it to report the cases that do
   * not apply as skipped rather than passed, because Jest cannot skip a test that has started. Vitest, Mocha and node:test can.
   */
  readonly sample?: StorageAdapter;
  /**
   * Runs the cases of each chapter side by side in Jest and Vitest, up to the runner's `maxConcurrency`. The default is false. A fixture's
   * `crash` must then leave the other fixtures alone.
   */
  readonly concurrent?: boolean;
}
