import type { PrunePolicy } from '../contract/index.js';
import { OTHER_QUEUES, retentionRules } from '../shared-rules/retention-rules.js';
import type { JobEntry } from './job-entry.js';
import type { StateIndex } from './state-index.js';

type Kind = 'finished' | 'dead';

/** Selects the finished jobs to delete (R16). The caller must delete each job before it asks for the next one. */
export class Retention {
  /** The names of the rules in the last policy. */
  #rules: ReadonlySet<string> = new Set([OTHER_QUEUES]);
  /** The expired jobs that had to stay in the last call of `expired`. */
  readonly #skipped = new Set<JobEntry>();

  /** @param mustStay Returns true for a job that cannot be deleted now. */
  constructor(
    private readonly states: StateIndex,
    private readonly mustStay: (entry: JobEntry) => boolean,
  ) {}

  /** Yields the jobs that the policy does not keep. For each rule, the oldest done and cancelled jobs come first, and then dead ones. */
  *expired(policy: PrunePolicy, nowMono: number): Generator<JobEntry, void> {
    const rules = retentionRules(policy);
    if (this.#skipped.size > 0 || rules.length !== this.#rules.size || rules.some(({ queue }) => !this.#rules.has(queue))) {
      this.#rules = new Set(rules.map(({ queue }) => queue));
      this.#skipped.clear();
      this.states.finished.resetSearches();
      this.states.dead.resetSearches();
    }
    for (const { queue, keepFinished, keepFinishedMs, keepDead, keepDeadMs } of rules) {
      yield* this.#beyond(queue, 'finished', keepFinished || Infinity, nowMono - (keepFinishedMs || Infinity));
      yield* this.#beyond(queue, 'dead', keepDead || Infinity, nowMono - (keepDeadMs || Infinity));
    }
  }

  /** The done or cancelled job to delete when memory is short. It belongs to the rule with the most such jobs, which spares quiet queues. */
  mostDispensable(): JobEntry | null {
    let [largest, most] = [OTHER_QUEUES, 0];
    for (const rule of this.#rules) {
      const count = this.#count(rule, 'finished');
      if (count > most) [largest, most] = [rule, count];
    }
    const entry = this.#oldest(largest, 'finished');
    return entry !== null && this.mustStay(entry) ? null : entry;
  }

  *#beyond(rule: string, kind: Kind, keep: number, keptFromMono: number): Generator<JobEntry, void> {
    for (let count = this.#count(rule, kind); count > 0; count--) {
      const entry = this.#oldest(rule, kind)!;
      if (count <= keep && entry.detail!.finishedMono >= keptFromMono) return;
      if (this.mustStay(entry)) this.#skipped.add(entry);
      else yield entry;
    }
  }

  #oldest(rule: string, kind: Kind): JobEntry | null {
    const ruleOf = ({ queue }: JobEntry): string => (this.#rules.has(queue) ? queue : OTHER_QUEUES);
    return this.states[kind].oldest(rule, (entry) => ruleOf(entry) === rule && !this.#skipped.has(entry));
  }

  #count(rule: string, kind: Kind): number {
    if (rule !== OTHER_QUEUES) {
      const { done = 0, cancelled = 0, dead = 0 } = this.states.queues.get(rule)?.counts ?? {};
      return kind === 'dead' ? dead : done + cancelled;
    }
    let count = this.states[kind].length;
    for (const queue of this.#rules) if (queue !== OTHER_QUEUES) count -= this.#count(queue, kind);
    return count;
  }
}
