import { InvalidArgumentError, TYPE_PATTERN } from '@orchd/storage/core';

/** Throws `invalid_argument` unless each pattern is a job type, the start of a type followed by `*`, or `*`. */
export function assertRemoteTypes(patterns: readonly string[]): void {
  const isValid = (pattern: unknown): boolean =>
    typeof pattern === 'string' && (pattern === '*' || TYPE_PATTERN.test(pattern.replace(/\*$/, '')));
  if (patterns instanceof Array && patterns.every(isValid)) return;
  throw new InvalidArgumentError('remoteTypes', 'must list job types, each of which may end in *, such as resize or ml.*');
}

/** The job types that run outside the worker pool: those that the `remoteTypes` option lists, and those that the service runs itself. */
export class RemoteTypes {
  readonly #names = new Set<string>();
  readonly #prefixes: string[] = [];
  readonly #builtIn = new Set<string>();

  add(patterns: readonly string[]): void {
    assertRemoteTypes(patterns);
    for (const pattern of patterns) {
      if (pattern.endsWith('*')) this.#prefixes.push(pattern.slice(0, -1));
      else this.#names.add(pattern);
    }
  }

  /** Adds a type that a worker in this process claims from the storage, without appearing in the process list. */
  addBuiltIn(type: string): void {
    this.#builtIn.add(type);
  }

  /** Whether this process expects no remote workers. */
  get isEmpty(): boolean {
    return this.#names.size + this.#prefixes.length === 0;
  }

  has(type: string): boolean {
    return this.#names.has(type) || this.#builtIn.has(type) || this.#prefixes.some((prefix) => type.startsWith(prefix));
  }
}
