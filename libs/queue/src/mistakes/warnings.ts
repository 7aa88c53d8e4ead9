import { inspect } from 'node:util';
import { counterpartOf } from '@orchd/storage/internal';
import type { Log } from '../logging/log.js';
import { timestampWarning } from './timestamp-warning.js';

/** Warnings can contain caller input, so the set that suppresses repeats needs a bound. */
const MAX_WARNINGS = 100;

/** Warns once about each probable mistake, such as an ignored option. Throwing instead would break applications that already make it. */
export class Warnings {
  readonly #warned = new Set<string>();

  constructor(private readonly log: Pick<Log, 'warn'>) {}

  /** Warns about an options object that was passed to a method without options. Other values can be the extra arguments of a callback. */
  warnIfOptions(method: string, extra: unknown): void {
    if (typeof extra === 'object' && extra !== null) this.warn(`${method} takes no options, so its last argument has no effect`);
  }

  /** Warns about every property of `options` that is not `known` or `internal`, and about options that are not an object. */
  warnIfUnknown(subject: string, options: unknown, known: readonly string[], internal: readonly string[] = []): void {
    if (options === undefined || options === null) return;
    if (typeof options !== 'object') return this.warn(`${subject}: a ${typeof options} has no effect, expected { ${known.join(', ')} }`);
    for (const name in options) {
      if (known.includes(name) || internal.includes(name)) continue;
      // The `delay` of a backoff is not the delay of a job.
      const advice = known.includes('baseMs') ? '' : counterpartOf(name);
      this.warn(`${subject}: the option ${inspect(name)} has no effect, expected { ${known.join(', ')} }${advice}`);
    }
  }

  /** Warns about the values that are left out of a payload or a signal. */
  omissionsOf(subject: string): (warning: string, topic: string) => void {
    return (warning, topic) => this.warn(`${subject}: ${warning}`, `${subject} ${topic}`);
  }

  /** Warns once per subject and field if a duration is probably a timestamp. */
  warnIfTimestamp(subject: string, field: string, ms: number | undefined, alternative?: string): void {
    const warning = timestampWarning(field, ms, alternative);
    if (warning) this.warn(`${subject}: ${warning}`, `${subject} timestamp in ${field}`);
  }

  warn(message: string, topic = message): void {
    if (this.#warned.has(topic) || this.#warned.size >= MAX_WARNINGS) return;
    this.#warned.add(topic);
    this.log.warn(message);
  }
}
