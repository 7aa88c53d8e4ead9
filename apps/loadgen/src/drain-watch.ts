import { readObject } from './answer.js';
import { Connection, type Request } from './connection.js';
import type { Target } from './options.js';
import { pause, sharedController, type Environment } from './environment.js';

/** The combined state of all targets after one of them has responded or failed. */
export interface View {
  readonly at: number;
  /** The highest count of unfinished jobs among the reachable targets, or undefined if none has reported one. */
  readonly outstanding: number | undefined;
  /** The number of delayed jobs in the latest response. */
  readonly delayed: number;
  /** The number of targets that are unreachable or have not reported a count yet. */
  readonly silent: number;
  /** Whether every reachable target reports an empty queue. */
  readonly empty: boolean;
}

export interface WatchPlan {
  /** The interval between the starts of two polls of the same target. */
  readonly everyMs: number;
  readonly signal: AbortSignal;
  readonly until: (view: View) => boolean;
  readonly onView: (view: View) => void;
}

const STATS_TIMEOUT_MS = 5_000;
/** A target that reports no count for this long is considered unreachable. The counts of the others then apply to the shared queue. */
const UNREACHABLE_MS = 1_000;

const STATS: Request = { method: 'GET', path: '/stats', headers: ['cache-control', 'no-cache'], body: null, timeoutMs: STATS_TIMEOUT_MS };

interface Watched {
  readonly connection: Connection;
  /** The last count, if the current watch requested it. */
  count: number | undefined;
  respondedAt: number;
}

/**
 * Polls /stats on every target for the number of unfinished jobs. Targets are polled independently, so one that hangs does not delay the
 * others. Each target has at most one request in flight.
 */
export class DrainWatch {
  private readonly watched: readonly Watched[];

  constructor(
    targets: readonly Target[],
    private readonly environment: Environment,
    stop: AbortSignal,
  ) {
    this.watched = targets.map((target) => ({
      connection: new Connection(target),
      count: undefined,
      respondedAt: environment.now(),
    }));
    stop.addEventListener('abort', () => this.close(), { once: true });
  }

  /**
   * Resolves with the first view that `until` accepts, or with undefined when the signal aborts. Counts requested before this call are
   * ignored, because they may not include the jobs acknowledged since. Only one watch may run at a time.
   */
  watch(plan: WatchPlan): Promise<View | undefined> {
    if (plan.signal.aborted) return Promise.resolve(undefined);
    for (const target of this.watched) target.count = undefined;
    return new Promise((resolve, reject) => {
      const ended = sharedController();
      const finish = (view?: View): void => {
        plan.signal.removeEventListener('abort', onAbort);
        ended.abort();
        resolve(view);
      };
      const onAbort = (): void => finish();
      plan.signal.addEventListener('abort', onAbort);
      Promise.all(this.watched.map((target) => this.poll(target, plan, ended.signal, finish))).catch(reject);
    });
  }

  close(): void {
    for (const { connection } of this.watched) connection.destroy();
  }

  private async poll(target: Watched, plan: WatchPlan, ended: AbortSignal, finish: (view: View) => void): Promise<void> {
    while (!ended.aborted) {
      const startedAt = this.environment.now();
      const { count, delayed = 0 } = await readOutstanding(target.connection);
      // A response that arrives after the watch has stopped must not affect the next watch.
      if (ended.aborted) return;
      target.count = count;
      if (count !== undefined) target.respondedAt = this.environment.now();
      const view = this.view(delayed);
      plan.onView(view);
      if (plan.until(view)) return finish(view);
      await pause(Math.max(1, plan.everyMs - (this.environment.now() - startedAt)), ended);
    }
  }

  private view(delayed: number): View {
    const at = this.environment.now();
    const present = this.watched.filter(({ respondedAt }) => at - respondedAt < UNREACHABLE_MS);
    const counts = present.map(({ count }) => count);
    const known = counts.filter((count) => count !== undefined);
    return {
      at,
      delayed,
      outstanding: known.length > 0 ? Math.max(...known) : undefined,
      silent: this.watched.length - known.length,
      empty: known.length > 0 && counts.every((count) => count === 0),
    };
  }
}

/** `count` is the number of ready, delayed and active jobs. The result is empty if the target does not report them. */
async function readOutstanding(connection: Connection): Promise<{ count?: number; delayed?: number }> {
  try {
    const answer = await connection.send(STATS);
    if (answer.status !== 200) return {};
    const { ready, delayed, active } = readObject(answer.body) ?? {};
    const count = Number(ready) + Number(delayed) + Number(active);
    return Number.isFinite(count) ? { count, delayed: Number(delayed) } : {};
  } catch {
    return {};
  }
}
