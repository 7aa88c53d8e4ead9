// The operator: runs the acts of a fleet one after another, lets the workers come to rest after each, and checks that the jobs make progress.
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { Job } from 'orchd';
import type { StorageSettings } from 'orchd/storage';
import { MemoryStorageAdapter } from 'orchd/storage/memory';
import { ManualClock } from 'orchd/storage/testing';
import { GROUPS, times, type Act, type BulkAct, type EndlessAct, type Fleet, type Violation, type Workflow } from './fleet.js';
import { ifPossible, Workload } from './workload.js';

/**
 * `waitMs` is the length of a sleep. A fleet is stuck if nothing advances for `stuckMs`. A bulk action need not stop a job that is due within
 * three seconds, and on a server `dueSoonMs` adds the time that the action takes.
 */
const MANUAL_TIME = { waitMs: 10_000, stuckMs: 200_000, dueSoonMs: 3000 };
const REAL_TIME = { waitMs: 300, stuckMs: 45_000, dueSoonMs: 300_000 };
const SMALL_STORAGE_BYTES = 5 * 2 ** 20;
/** This is more than one page of a bulk action. */
const BACKLOG = 510;
const QUIET_TICKS = 3;
const MAX_IDLE_TICKS = 5000;

/** Resolves with the first violation. Without a server, the fleet runs in memory on a manual clock, and the run is repeatable. */
export function run(fleet: Fleet, server?: StorageSettings): Promise<Violation | undefined> {
  return new Run(fleet, server).play();
}

class Run {
  readonly #clock: ManualClock | undefined;
  readonly #time: typeof MANUAL_TIME;
  readonly #workload: Workload;
  readonly #roots: string[] = [];

  constructor(
    private readonly fleet: Fleet,
    private readonly server: StorageSettings | undefined,
  ) {
    this.#clock = server ? undefined : new ManualClock();
    this.#time = server ? REAL_TIME : MANUAL_TIME;
    this.#workload = new Workload(fleet.limits, this.#time.waitMs);
  }

  async play(): Promise<Violation | undefined> {
    const repeatable = { clock: this.#clock, random: () => 0 };
    const maxMemoryBytes = this.fleet.isSmall && SMALL_STORAGE_BYTES;
    await this.#workload.start(this.server ?? { ...repeatable, adapter: new MemoryStorageAdapter({ ...repeatable, maxMemoryBytes }) });
    try {
      for (const act of [...this.fleet.acts, { kind: 'resume' } as const]) {
        const violation = await this.#act(act);
        if (violation) return violation;
        await this.#rest();
      }
      return (await this.#drain()) ?? this.#workload.keptSlots.violation;
    } finally {
      await this.#close();
    }
  }

  async #act(act: Act): Promise<Violation | undefined> {
    const { queue, keptSlots } = this.#workload;
    switch (act.kind) {
      case 'bulk':
        return this.#bulk(act);
      case 'endless':
        return this.#endless(act);
      case 'enqueue':
        this.#roots.push(...(await this.#enqueue(times(act.copies ?? 1, () => act.job))));
        break;
      case 'cancel':
        for (const id of act.all ? this.#roots : this.#roots.slice(0, 1)) {
          await ifPossible(queue.cancel(id, { children: act.children, force: act.force }));
        }
        break;
      case 'wait':
        for (const endAt = this.#now() + this.#time.waitMs; this.#now() < endAt; await this.#rest())
          await this.#pass(this.#time.waitMs / 4);
        break;
      case 'signal':
        await this.#signal(await this.#openJobs());
        break;
      case 'override':
        keptSlots.onOverride(act.group ?? 0, act.limit);
        await queue.overrideGroup(...this.#group(act.group), act.limit ? { limit: act.limit } : null);
        break;
      case 'pause':
        await queue.pauseGroup(...this.#group());
        break;
      case 'resume':
        await queue.resumeGroup(...this.#group());
    }
    return undefined;
  }

  /** Checks that a job that a bulk cancel or delete has selected never starts, if the fleet was at rest. */
  async #bulk({ action, children, backlog, parent }: BulkAct): Promise<Violation | undefined> {
    const { queue, name, started } = this.#workload;
    if (backlog) {
      const jobs = (count: number): Workflow[] =>
        times(count, (i) => ({ ...backlog, isTagged: true, steps: i < 3 ? [{ kind: 'signal' }] : [] }));
      const steps = [{ kind: 'children', children: jobs(2 * BACKLOG) } as const];
      await this.#enqueue(parent ? [{ ...backlog, keepSlot: parent.keepSlot, steps }] : jobs(BACKLOG));
      await this.#rest();
    }
    const { deliveries } = this.#workload;
    const isWaiting = ({ waitsFor, runAt }: Job): boolean => waitsFor === 'group' || runAt > this.#now() + this.#time.dueSoonMs;
    const isAtRest = (await this.#openJobs()).every(isWaiting) && this.#workload.deliveries === deliveries;
    const filter = { meta: { tag: name } };
    const options = action === 'cancel' ? { children } : {};
    const selected: string[] = [];
    const onPage = (ids: readonly string[]): void => {
      selected.push(...ids.filter((id) => !started.has(id)));
    };
    await queue.bulk(action, filter, { ...options, dryRun: true, onPage });
    await queue.bulk(action, filter, options);
    await this.#rest();
    const { length } = selected.filter((id) => started.has(id));
    if (length === 0 || !isAtRest || action === 'retry' || action === 'run') return undefined;
    return { check: 'started', problem: `${length} of the ${selected.length} jobs that a bulk ${action} has selected started` };
  }

  /** Checks that a job that is due is passed by a bounded number of later jobs in its line, even if those never stop coming. */
  async #endless({ form = 'chain', job }: EndlessAct): Promise<Violation | undefined> {
    const workload = this.#workload;
    const line = workload.request(job);
    const isInLine = ({ state, queue, priority, waitsFor, payload }: Job<Workflow>): boolean =>
      queue === line.queue &&
      priority === (job.priority ?? 5) &&
      (state === 'ready' || (waitsFor === 'group' && payload.group === job.group));
    const hasPassed = async (count: number): Promise<boolean> => {
      const end = workload.endlessStarts + count;
      await this.#rest(() => workload.endlessStarts >= end);
      return workload.endlessStarts >= end;
    };
    workload.isEndless = true;
    await this.#enqueue(times(4, () => ({ ...job, endless: form })));
    await hasPassed(12);
    await this.#enqueue([undefined, 'undo' as const].map((type) => ({ ...job, type })));
    const waiting = (await this.#openJobs()).filter((open) => isInLine(open) && !open.payload.endless);
    const bound = 150 + 16 * Math.min(waiting.length, 10);
    const isPassed = waiting.length > 0 && waiting.length < 100 && (await hasPassed(bound));
    const later = isPassed ? await Promise.all(waiting.map(({ id }) => workload.queue.get(id))) : [];
    workload.isEndless = false;
    const starved = later.find((now, i) => now?.state === waiting[i]!.state && now.starts === waiting[i]!.starts);
    return starved ? { check: 'starved', problem: `a job is still ${starved.state} after ${bound} later ones have started` } : undefined;
  }

  /** Checks that every job finishes once its signals have been sent. */
  async #drain(): Promise<Violation | undefined> {
    const startedAt = this.#now();
    let last = { progress: '', at: startedAt };
    for (let jobs = await this.#openJobs(); jobs.length > 0; jobs = await this.#openJobs()) {
      const progress = `${this.#workload.advances} ${jobs.length}`;
      if (progress !== last.progress) last = { progress, at: this.#now() };
      // The time between the polls of a job grows with the length of its wait.
      if (this.#now() - last.at > this.#time.stuckMs + last.at - startedAt) {
        return (await this.#lacksRoom(jobs)) ? undefined : { check: 'stuck', problem: `${jobs.length} jobs never finish` };
      }
      const dueTimes = jobs.filter(({ waitsFor }) => waitsFor !== 'group').map(({ runAt }) => runAt - this.#now());
      await this.#pass((await this.#signal(jobs)) ? this.#time.waitMs / 4 : Math.max(1, Math.min(60_000, ...dueTimes)));
      await this.#rest();
    }
    return undefined;
  }

  /** The guide describes this deadlock: a job with `keepSlot` and no open child waits for room that only the jobs behind it can make. */
  async #lacksRoom(jobs: readonly Job[]): Promise<boolean> {
    const polling = await Promise.all(jobs.filter(({ waitsFor }) => !waitsFor).map(({ id }) => this.#workload.queue.get(id)));
    const keepsSlot = (job: Job | null): boolean => job?.group?.keepSlot === true && !job.cleanUp && !job.childCounts?.open;
    return this.fleet.isSmall === true && !this.server && polling.length > 0 && polling.every(keepsSlot);
  }

  /** Lets the workers run until no job is ready or running, or until `isEnough` returns true. */
  async #rest(isEnough?: () => boolean): Promise<void> {
    const { queue, queueNames } = this.#workload;
    for (let quiet = 0, idle = 0; quiet < QUIET_TICKS && !isEnough?.();) {
      const { deliveries } = this.#workload;
      await this.#tick();
      const counts = await Promise.all(queueNames.map((name) => queue.counts(name, ['ready', 'active'])));
      idle = this.#workload.deliveries === deliveries ? idle + 1 : 0;
      quiet = idle > 0 && counts.every(({ ready, active }) => ready + active === 0) ? quiet + 1 : 0;
      // A worker may be waiting for a timer of its own.
      if (idle % 20 === 19) this.#clock?.advance(10);
      if (idle > MAX_IDLE_TICKS) throw new Error(`the workers are idle at ${JSON.stringify(counts)}`);
    }
  }

  async #enqueue(workflows: readonly Workflow[]): Promise<string[]> {
    const jobs = await ifPossible(this.#workload.queue.enqueueMany(workflows.map((workflow) => this.#workload.request(workflow))));
    return jobs?.map(({ id }) => id) ?? [];
  }

  /** Resolves with true if a job was waiting for the signal. */
  async #signal(jobs: readonly Job[]): Promise<boolean> {
    const waiting = jobs.filter(({ awaitedSignal }) => awaitedSignal);
    for (const { id } of waiting) await ifPossible(this.#workload.queue.signal(id, 'go', 1));
    return waiting.length > 0;
  }

  async #openJobs(): Promise<Job<Workflow>[]> {
    const jobs: Job[] = [];
    for (const queue of this.#workload.queueNames) {
      for (let cursor: string | null | undefined; cursor !== null;) {
        const page = await this.#workload.queue.search({ queue, states: ['delayed', 'ready', 'active'], limit: 1000, cursor });
        jobs.push(...page.jobs);
        cursor = page.nextCursor;
      }
    }
    return jobs as Job<Workflow>[];
  }

  #group(index = 0): [queue: string, key: string] {
    return [this.#workload.queueName(GROUPS[index]!.queue), GROUPS[index]!.key];
  }

  async #close(): Promise<void> {
    this.#workload.isEndless = false;
    const closed = this.#workload.queue.close().then(() => true);
    while (!(await Promise.race([closed, this.#tick()]))) this.#clock?.advance(100);
  }

  #now(): number {
    return this.#clock?.wallMs() ?? Date.now();
  }

  async #tick(): Promise<void> {
    this.#clock?.advance(0);
    await (this.#clock ? setImmediate() : setTimeout(25));
  }

  async #pass(ms: number): Promise<void> {
    if (this.#clock) this.#clock.advance(Math.ceil(ms));
    else await setTimeout(Math.min(ms, 250));
  }
}
