import type { Log } from '../logging/log.js';

/** Warnings can contain caller input, so the set that suppresses repeats needs a bound. */
const MAX_WARNINGS = 100;

/** Warns once about each valid call that may not do what its author expects. */
export class Warnings {
  readonly #warned = new Set<string>();

  constructor(private readonly log: Pick<Log, 'warn'>) {}

  /** Warns about the HTTP responses in a payload or a signal, which lose their request. */
  omissionsOf(subject: string): (warning: string, topic: string) => void {
    return (warning, topic) => this.warn(`${subject}: ${warning}`, `${subject} ${topic}`);
  }

  warn(message: string, topic = message): void {
    if (this.#warned.has(topic) || this.#warned.size >= MAX_WARNINGS) return;
    this.#warned.add(topic);
    this.log.warn(message);
  }
}
