import { isFinal, type JobView } from './job-view.js';

/**
 * Records the jobs that readers have seen, and detects contradictions. A finished job must not change (I3, I4), and the epoch and the number
 * of starts must never decrease (I4). Do not use this class with jobs that are retried by hand or pruned.
 */
export class SeenJobs {
  readonly #seen = new Map<string, { readonly job: JobView; readonly moment: number }>();
  #moment = 0;
  readonly contradictions: string[] = [];

  /** Call this before a read. The response must be consistent with everything seen so far. */
  asking(): number {
    return this.#moment;
  }

  /** Responses can arrive out of order, so each is compared only with what was seen before its request was sent. */
  shown(job: JobView, askedAt: number): void {
    const before = this.#seen.get(job.id);
    if (before && before.moment > askedAt) return;
    if (before) this.contradictions.push(...contradictions(before.job, job));
    this.#seen.set(job.id, { job, moment: ++this.#moment });
  }

  notFound(id: string): void {
    this.contradictions.push(`I1: ${id} was acknowledged, and is not found`);
  }
}

function contradictions(before: JobView, now: JobView): string[] {
  const found: string[] = [];
  const change = `${now.id} was shown ${summary(before)}, and then ${summary(now)}`;
  if (now.epoch < before.epoch) found.push(`I4: the epoch went down: ${change}`);
  if (now.starts < before.starts) found.push(`I4: starts went down: ${change}`);
  if (isFinal(before.state)) {
    if (now.state !== before.state || now.epoch !== before.epoch) found.push(`I3: a final job changed: ${change}`);
    if (now.finished_at !== before.finished_at) found.push(`I3: it finished twice: ${change}`);
  }
  return found;
}

function summary({ state, epoch, starts, finished_at }: JobView): string {
  return `${state} (epoch ${epoch}, starts ${starts}, finished_at ${finished_at})`;
}
