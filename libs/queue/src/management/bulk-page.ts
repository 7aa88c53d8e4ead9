import type { JobRecord } from '@orchd/storage';
import { applyToPage, type ActionRules, type PageContext, type PageOutcome } from './bulk-actions.js';
import type { SkipReason } from './bulk-types.js';
import { matchesFilter, type SplitFilter } from './job-filter.js';

/** A bulk action with its checked filter. */
export interface BulkPlan extends SplitFilter {
  readonly rules: ActionRules;
  readonly context: Omit<PageContext, 'selects' | 'parentOf'>;
}

/** Applies a bulk action to one page of jobs, and before that to those of their relatives that must go first. */
export class BulkPage {
  /** The jobs that were changed, or would be changed in a dry run. */
  readonly ids: string[] = [];
  /** Has one reason for each of the page's own jobs that matches the filter and was left unchanged. */
  skipped: readonly SkipReason[] = [];
  /** The last of the page's own jobs that has been dealt with, if the limit has stopped the page. */
  lastId: string | undefined;
  failure: PageOutcome['failure'];
  readonly #context: PageContext;
  readonly #parents = new Map<string, Promise<JobRecord | null>>();
  readonly #visited = new Set<string>();
  readonly #reasons = new Map<string, SkipReason>();

  /** @param limit how many jobs may be changed */
  constructor(
    private readonly plan: BulkPlan,
    private readonly limit: number,
  ) {
    this.#context = { ...plan.context, selects: (job) => this.#selects(job), parentOf: (job) => this.#parentOf(job) };
  }

  /** Never rejects. An error of the storage is in `failure`. */
  async run(listed: readonly JobRecord[], dryRun = false): Promise<void> {
    const matching = listed.filter((job) => this.plan.tests.every((test) => test(job)));
    try {
      const selected = await this.#select(matching);
      if (dryRun) for (const { id } of selected.slice(0, this.limit)) this.ids.push(id);
      else await this.#change(selected, selected);
      const changed = new Set(this.ids);
      const unreached = selected.filter(({ id }) => !(dryRun ? changed : this.#visited).has(id));
      const notSkipped = new Set([...changed, ...unreached.map(({ id }) => id)]);
      this.skipped = matching.filter(({ id }) => !notSkipped.has(id)).map(({ id }) => this.#reasons.get(id) ?? 'changed');
      this.lastId = selected[unreached.length === 0 ? selected.length - 1 : selected.indexOf(unreached[0]!) - 1]?.id;
    } catch (error) {
      this.failure = { error, isUncertain: false };
    }
  }

  /** @param jobs the selected jobs, and those through which further relatives are reached */
  async #change(jobs: readonly JobRecord[], selected: readonly JobRecord[]): Promise<void> {
    const { rules } = this.plan;
    for await (const found of rules.first?.(jobs, this.#context) ?? []) {
      const relatives = [...new Set(found)].filter((job) => job !== null).filter(({ id }) => !this.#visited.has(id));
      if (relatives.length > 0) await this.#change(relatives, await this.#select(relatives));
      if (this.#isStopped) return;
    }
    const rest = selected.filter(({ id }) => !this.#visited.has(id));
    while (rest.length > 0 && !this.#isStopped) {
      const next = rest.splice(0, this.limit - this.ids.length);
      for (const { id } of next) this.#visited.add(id);
      const { ids, failure } = await applyToPage(rules, next, this.#context);
      this.ids.push(...ids);
      this.failure = failure;
    }
  }

  get #isStopped(): boolean {
    return this.failure !== undefined || this.ids.length === this.limit;
  }

  async #select(jobs: readonly JobRecord[]): Promise<JobRecord[]> {
    const isSelected = await Promise.all(jobs.map((job) => this.#selects(job)));
    return jobs.filter((_, i) => isSelected[i]);
  }

  async #selects(job: JobRecord): Promise<boolean> {
    const { rules, context } = this.plan;
    if (!context.states.includes(job.state) || !matchesFilter(job, this.plan)) return false;
    const reason = await rules.skipReason(job, this.#context);
    if (reason !== null) this.#reasons.set(job.id, reason);
    return reason === null;
  }

  async #parentOf({ parent: id, createdAt }: JobRecord): Promise<JobRecord | null> {
    if (id === undefined) return null;
    if (!this.#parents.has(id)) this.#parents.set(id, this.#context.host.storage.get(id));
    const parent = await this.#parents.get(id)!;
    // An unrelated job may have reused the id of a deleted parent.
    return parent?.children && parent.createdAt <= createdAt ? parent : null;
  }
}
