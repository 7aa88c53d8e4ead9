import { InvalidArgumentError, OrchdError } from '../../../contract/index.js';
import { sleep } from '../../../contract/real-time.js';
import type { Run } from '../connection/postgres-connections.js';
import { messageOf } from '../connection/server-errors.js';
import type { Database, Warn } from '../postgres-options.js';
import { migrateCommand, type PreparedServer } from './migrations.js';
import type { Addition } from './objects.sql.js';
import { upgradeSchema } from './schema-upgrade.js';
import { FORMAT, RAISE_FORMAT, SCHEMA_VERSION, type FormatRow } from './schema.sql.js';

/** An index build waits for every older transaction in the database, so an upgrade that takes longer continues in the background. */
const UPGRADE_WAIT_MS = 3000;
/** How long a transaction waits for another connection to raise the version. Behind a pooler, it may occupy the last connection itself. */
const RAISE_WAIT_MS = 1000;

/** An option of a call, and the version of the schema that it needs. */
export type Need = readonly [field: string, version: number];

/**
 * Tracks the version of the schema. A process can run on an older version, without the newer features, and switches as soon as anyone has
 * upgraded the schema.
 */
export class SchemaState {
  #format: FormatRow = { version: 1, schema_version: 1 };
  #missing: readonly Addition[] = [];
  /** Concurrent first uses share one statement, which keeps their order. */
  readonly #raising = new Map<number, Promise<void>>();
  /** The highest version of which this process has used a feature. */
  #usedVersion = 1;
  #upgrade: { readonly done: Promise<void>; readonly stop: AbortController } | null = null;

  constructor(
    private readonly database: Database,
    private readonly warn: Warn,
  ) {}

  get name(): string {
    return this.database.schema;
  }

  /** The version of the tables and functions. */
  get version(): number {
    return Math.min(this.#format.schema_version, SCHEMA_VERSION);
  }

  /** Returns false if the addition was missing when the storage opened. */
  has(addition: Addition): boolean {
    return !this.#missing.includes(addition);
  }

  /** Starts the upgrade if the schema needs one and the user may change it. */
  async open({ format, mayUpgrade, missing }: PreparedServer): Promise<void> {
    this.#format = format;
    this.#missing = missing;
    for (const { kind, name, withoutIt } of missing) {
      const problem = `the ${kind.toLowerCase()} ${this.name}.${name} is missing and this user may not create it, so ${withoutIt}`;
      this.warn(`${problem}; run as the schema's owner, and then restart: ${migrateCommand(this.name)}`, {});
    }
    if (format.schema_version >= SCHEMA_VERSION) return;
    if (!mayUpgrade) return this.warn(this.#remedy(), {});
    const stop = new AbortController();
    const done = this.#runUpgrade(stop.signal);
    this.#upgrade = { done, stop };
    await Promise.race([done, sleep(UPGRADE_WAIT_MS, undefined, { ref: false })]);
    if (this.#upgrade !== null) this.warn(`the upgrade of the schema ${this.name} continues in the background`, {});
  }

  async close(): Promise<void> {
    this.#upgrade?.stop.abort();
    await this.#upgrade?.done;
  }

  /** Replies can arrive out of order, so the versions never decrease. */
  observe({ version, schema_version }: FormatRow): void {
    this.#format = {
      version: Math.max(version, this.#format.version),
      schema_version: Math.max(schema_version, this.#format.schema_version),
    };
  }

  /** Whether the schema has at least this version. It also notices an upgrade that another process has just finished. */
  async hasVersion(version: number, run: Run): Promise<boolean> {
    if (this.version < version) this.observe((await run<FormatRow>(FORMAT))[0]!);
    return this.version >= version;
  }

  /** Rejects if the schema is older than `version`, with an error that reports `field`. */
  async require([field, version]: Need, run: Run): Promise<void> {
    if (await this.hasVersion(version, run)) return;
    if (this.#upgrade === null) throw new InvalidArgumentError(field, this.#remedy());
    throw new OrchdError('storage_unavailable', `${field} cannot be used until the upgrade of the schema ${this.name} has finished`);
  }

  /** Raises the version of the data. It never rejects and waits for at most a second, because the probes repeat a failed attempt. */
  async recordUse(version: number, run: Run): Promise<void> {
    if (this.#format.version >= version) return;
    this.#usedVersion = Math.max(version, this.#usedVersion);
    await Promise.race([this.retryRaise(run), sleep(RAISE_WAIT_MS, undefined, { ref: false })]);
  }

  /** Call this before storing a `field` that needs `version`. From then on, an orchd that lacks that version does not start on the schema. */
  async prepareFor([field, version]: Need, run: Run, isInTransaction = false): Promise<void> {
    if (Math.min(this.#format.version, this.version) >= version) return;
    await this.require([field, version], run);
    if (isInTransaction) return this.recordUse(version, run);
    this.#usedVersion = Math.max(version, this.#usedVersion);
    await this.#raise(version, run).catch((cause: unknown) => {
      // Even if the outcome of this statement is unknown, the caller's own change has not been sent.
      throw new OrchdError('storage_unavailable', messageOf(cause), { cause });
    });
  }

  /** A delivery must be able to finish on version 1, so this only raises the version if the schema has been upgraded. */
  async prepareForRemoval(run: Run, isInTransaction = false): Promise<void> {
    if (this.version >= 2) await this.prepareFor(['remove', 2], run, isInTransaction);
  }

  /** Raises the version if a feature has been used without that, because its row was locked or the statement failed. It never rejects. */
  async retryRaise(run: Run): Promise<void> {
    if (this.#format.version < this.#usedVersion) await this.#raise(this.#usedVersion, run).catch(() => undefined);
  }

  #raise(version: number, run: Run): Promise<void> {
    const raising =
      this.#raising.get(version) ??
      run<{ is_raised: boolean }>(RAISE_FORMAT, [version])
        .then(([row]) => {
          if (row!.is_raised) this.observe({ ...this.#format, version });
        })
        .finally(() => this.#raising.delete(version));
    this.#raising.set(version, raising);
    return raising;
  }

  async #runUpgrade(signal: AbortSignal): Promise<void> {
    try {
      await upgradeSchema(this.database, signal);
      this.observe({ ...this.#format, schema_version: SCHEMA_VERSION });
    } catch (error) {
      if (!signal.aborted) this.warn(`the upgrade failed, and ${this.#remedy()}`, { reason: messageOf(error) });
    }
    this.#upgrade = null;
  }

  #remedy(): string {
    const problem =
      this.version >= 2
        ? `until the schema ${this.name} has version 3, signals and the rates, holds and pauses of groups are rejected, steps have no times, debounced jobs with children can overlap, and removed children lose large results`
        : `groups, unique keys, children, steps, signals, removal, timed pauses and new schedule options need a newer version of the schema ${this.name}`;
    return `${problem}; run as its owner: ${migrateCommand(this.name)}`;
  }
}
