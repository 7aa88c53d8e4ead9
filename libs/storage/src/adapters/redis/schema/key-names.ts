import { InvalidArgumentError } from '../../../contract/index.js';
import { describePattern } from '../../../contract/checks/pattern-wording.js';

const PREFIX_PATTERN = /^[A-Za-z0-9_.-]{1,64}$/;

/**
 * The key names that are needed outside of Lua. All keys of a namespace share the hash tag `{prefix}`, so a Cluster keeps them in one slot.
 * The constructor throws `invalid_argument` for a prefix that is not a valid hash tag or that SCAN would treat as a pattern.
 */
export class KeyNames {
  /** The one key that every script declares. */
  readonly format: string;
  readonly control: string;
  readonly delayed: string;
  /** Matches the hashes of all jobs. */
  readonly jobPattern: string;
  /** The common prefix of the keys of groups, unique keys, children and saved values. */
  readonly composedPrefix: string;
  readonly #ns: string;

  constructor(readonly prefix: string) {
    if (!PREFIX_PATTERN.test(prefix)) throw new InvalidArgumentError('redisPrefix', `must be ${describePattern(PREFIX_PATTERN.source)}`);
    this.#ns = `{${prefix}}:`;
    this.format = `${this.#ns}fmt`;
    this.control = `${this.#ns}ctl`;
    this.delayed = `${this.#ns}delayed`;
    this.jobPattern = `${this.#ns}j:*`;
    this.composedPrefix = `${this.#ns}c:`;
  }

  key(name: string): string {
    return this.#ns + name;
  }

  stream(queue: string, priority: string): string {
    return `${this.#ns}s:${queue}:${priority}`;
  }

  /** Returns the start of the names of pub/sub channels. It includes the database, because all databases share their channels. */
  channelPrefix(db: number): string {
    return `${this.#ns}${db}:`;
  }

  idOf(jobKey: string): string {
    return jobKey.slice(this.#ns.length + 2);
  }
}
