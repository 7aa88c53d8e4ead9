import type { Clock, SavedValue } from '@orchd/storage';
import { noteText, readNote, type StepNote, type StepPlace } from '../../saved/step-note.js';
import type { Delivery } from '../delivery.js';

type Start = Omit<StepNote, 'savedAt' | 'place'>;

/** Remembers when the steps and waits of each delivery started, and writes the notes that the timeline reads. */
export class StepTimes {
  readonly #starts = new WeakMap<Delivery, Map<string, Start>>();

  constructor(private readonly clock: Clock) {}

  /** This is the storage's time, so the clock of this process does not matter. */
  now(delivery: Delivery): number {
    return delivery.job.startedAt! + Math.floor(delivery.ranMs(this.clock.monoMs()) ?? 0);
  }

  /** A wait is saved again by later deliveries, and must keep its start. */
  load(delivery: Delivery, values: readonly SavedValue[]): void {
    for (const { name, note } of values) {
      const start = readNote(note);
      if (start) this.#startsOf(delivery).set(name, start);
    }
  }

  start(delivery: Delivery, key: string): Start {
    const { startedAt, runAt, attempts } = delivery.job;
    const starts = this.#startsOf(delivery);
    const start = {
      claimedAt: startedAt!,
      queuedMs: startedAt! - runAt,
      attempt: attempts + 1,
      order: starts.size,
      startedAt: this.now(delivery),
    };
    starts.set(key, start);
    return start;
  }

  /** Like `start`, but keeps an earlier start. */
  startOnce(delivery: Delivery, key: string): Start {
    return this.#startsOf(delivery).get(key) ?? this.start(delivery, key);
  }

  /** The note for a value that is saved now. A failure started when its step did, and the attempts started with the first of them. */
  note(delivery: Delivery, key: string, place?: StepPlace): string {
    const starts = this.#startsOf(delivery);
    if (key.startsWith('attempts') && !starts.has(key)) starts.set(key, this.startOnce(delivery, key.replace('attempts', 'step')));
    return noteText({ ...this.startOnce(delivery, key.replace(/^failure/, 'step')), savedAt: this.now(delivery), place });
  }

  #startsOf(delivery: Delivery): Map<string, Start> {
    if (!this.#starts.has(delivery)) this.#starts.set(delivery, new Map());
    return this.#starts.get(delivery)!;
  }
}
