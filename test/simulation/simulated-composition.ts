import assert from 'node:assert/strict';
import type { JobRecord, Lease, NewJob, StorageAdapter } from '@orchd/storage';
import { assertComposed, assertSound } from '../../libs/storage/src/testing/invariants.js';

const JOB = { queue: 'default', type: 'composed' } as const;
const GROUP_LIMITS = [1, 2, 3];
const RATED = { key: 'rated', limit: 1, rate: { jobs: 3, perMs: 400 } };
const LONGEST_HOLD_MS = 200;
/** Only this group can have a free slot while a job waits. */
const HELD_GROUPS = new Set([`${JOB.queue} ${RATED.key}`]);

/** The payload of a composed job, which tells its handler what to check. */
export interface Task {
  readonly role: 'member' | 'ordered' | 'trigger' | 'parent' | 'spawner' | 'waiter';
  readonly serial: number;
  readonly children?: number;
}

/** A process, as far as this file needs it. Results that a dead process receives are ignored. */
interface Process {
  readonly storage: StorageAdapter;
  readonly dead: boolean;
}

/** Mixes composed jobs into a round, and keeps its own ledger of what the storage has acknowledged (R17-R26, R36-R38). */
export class SimulatedComposition {
  readonly #acknowledged = new Set<string>();
  readonly #savedSteps = new Set<string>();
  readonly #waiters: string[] = [];
  readonly #signalled = new Set<string>();
  #pausedUntil = 0;
  #serial = 0;
  #lastOrdered = 0;
  #lastTriggerSent = 0;
  #lastTriggerRun = 0;
  /** Most checks run where nothing awaits them, so the first failure is kept for the audit. */
  #failure: Error | null = null;

  constructor(private readonly random: () => number) {}

  /** Starts one random call, without waiting for it. */
  act(process: Process): void {
    const actions = [
      () => this.#enqueue(process, [this.#member(), this.#member(), this.#member()]),
      () => this.#enqueue(process, [{ ...this.#job('ordered'), group: { key: 'ordered', limit: 1 } }]),
      () => this.#enqueue(process, [this.#job('spawner', 2)]),
      () => this.#enqueueParent(process),
      () => this.#trigger(process),
      () => this.#enqueueWaiter(process),
      () => this.#signal(process, this.#waiters.at(-1 - this.#below(3)) ?? 'nobody'),
      () => this.#pauseGroup(process),
      () => process.storage.cancel(this.#someMember()),
      () => process.storage.redrive(this.#someMember()),
      () => this.#inspect(process),
    ];
    // Storage errors are expected while the disk is failing.
    this.#checkPause(process).catch(() => undefined);
    actions[this.#below(actions.length)]!().catch(() => undefined);
  }

  /** Runs at the start of every delivery. Resolves with false if the job is now waiting. */
  async handle(process: Process, lease: Lease, task: Task): Promise<boolean> {
    const { storage } = process;
    const { id } = lease;
    if (task.role === 'trigger') this.#lastTriggerRun = Math.max(this.#lastTriggerRun, task.serial);
    const mustHaveStep = this.#savedSteps.has(id);
    const hasStep = (await storage.saved(id, { of: 'steps' })).values.length > 0;
    this.#check(process, () => assert.ok(hasStep || !mustHaveStep, `${id} has lost a saved step (R26)`));
    if (task.role === 'spawner' && !hasStep) {
      const children = [1, 2].map((n) => ({ ...this.#member(), id: `${id}-${n}`, parent: id, fingerprint: 'same' }));
      await storage.enqueue(children, { lease });
    }
    if (!hasStep) await storage.save(lease, 'step', 'x'.repeat(this.#below(600)));
    if (!process.dead) this.#savedSteps.add(id);

    const job = (await storage.get(id))!;
    if (task.role === 'ordered' && job.state === 'active' && job.epoch === lease.epoch) this.#checkOrder(process, id, task);
    if (task.role === 'waiter') return this.#takeSignal(process, lease);
    if (task.role !== 'spawner' || job.children?.open === 0) return true;
    await storage.release(lease, { forChildren: true });
    return false;
  }

  /** Sends the signals that are missing. A repeat wakes no job, so a job whose wake-up was lost stays stranded. */
  async heal(process: Process): Promise<void> {
    for (const id of this.#waiters) {
      const job = await process.storage.get(id);
      if (job !== null) await this.#signal(process, id);
    }
  }

  /** Call this once everything has finished. Returns the composed jobs. */
  async audit(process: Process): Promise<JobRecord[]> {
    const jobs = await this.#inspect(process);
    if (this.#failure !== null) throw this.#failure;
    const ids = new Set(jobs.map(({ id }) => id));
    for (const id of this.#acknowledged) assert.ok(ids.has(id), `${id} was acknowledged and is gone`);
    assert.ok(this.#lastTriggerRun >= this.#lastTriggerSent, `trigger ${this.#lastTriggerSent} was acknowledged and never ran (R25)`);
    for (const { id, state, finishedAt, payload } of jobs) {
      assert.ok(finishedAt !== null, `${id} is stranded in the state ${state}`);
      const children = jobs.filter(({ parent }) => parent === id).map((child) => [child.id, child.state]);
      const outcomes = (await process.storage.saved(id, { of: 'outcomes' })).values.map((value) => [value.name, value.state]);
      assert.deepEqual(outcomes, children, `${id} has the outcome of each child (R23)`);
      if (state === 'done') assert.equal(children.length, (JSON.parse(payload) as Task).children ?? 0, `${id} has all its children`);
    }
    return jobs;
  }

  /** Checks a snapshot of all composed jobs. */
  async #inspect(process: Process): Promise<JobRecord[]> {
    const { jobs } = await process.storage.list({ type: JOB.type, limit: 1000 });
    this.#check(process, () => {
      jobs.forEach(assertSound);
      assertComposed(jobs, HELD_GROUPS);
    });
    return [...jobs];
  }

  /** The check follows a read, so the acks of all earlier jobs in the group are durable. */
  #checkOrder(process: Process, id: string, { serial }: Task): void {
    this.#check(process, () => {
      assert.ok(serial >= this.#lastOrdered, `${id} runs after a later job of its group (R19)`);
      this.#lastOrdered = serial;
    });
  }

  async #enqueue(process: Process, jobs: readonly NewJob[]): Promise<void> {
    const outcomes = await process.storage.enqueue(jobs);
    if (!process.dead) for (const { id } of outcomes) this.#acknowledged.add(id);
  }

  #enqueueParent(process: Process): Promise<void> {
    const children = [this.#member(), this.#member()];
    const parent = { ...this.#job('parent', children.length), forChildren: true, group: this.#someGroup() };
    return this.#enqueue(process, [parent, ...children.map((child) => ({ ...child, parent: parent.id }))]);
  }

  #enqueueWaiter(process: Process): Promise<void> {
    const waiter = { ...this.#job('waiter'), group: this.#below(2) === 0 ? RATED : undefined };
    this.#waiters.push(waiter.id!);
    return this.#enqueue(process, [waiter]);
  }

  async #signal(process: Process, id: string): Promise<void> {
    const wasAcknowledged = this.#signalled.has(id);
    const isNew = await process.storage.signal(id, 'go', 'x'.repeat(this.#below(600)), { key: 'once' });
    this.#check(process, () => assert.ok(!isNew || !wasAcknowledged, `${id} has lost a signal (R37)`));
    if (!process.dead) this.#signalled.add(id);
  }

  /** Resolves with false if the job was released, because it has no signal yet or is rate limited. */
  async #takeSignal({ storage }: Process, lease: Lease): Promise<boolean> {
    const hasSignal = (await storage.signals(lease.id)).length > 0;
    if (hasSignal && this.#below(4) > 0) return true;
    await storage.release(
      lease,
      hasSignal ? { holdGroup: true, inMs: this.#below(LONGEST_HOLD_MS) } : { forSignal: { name: 'go', seen: 0 } },
    );
    return false;
  }

  async #pauseGroup(process: Process): Promise<void> {
    const forMs = 1 + this.#below(3000);
    const until = (await process.storage.wallTime()) + forMs;
    await process.storage.pauseGroup(JOB.queue, RATED.key, { forMs });
    if (!process.dead) this.#pausedUntil = Math.max(this.#pausedUntil, until);
  }

  async #checkPause(process: Process): Promise<void> {
    const until = this.#pausedUntil;
    const [group] = (await process.storage.groups(JOB.queue, { key: RATED.key })).groups;
    // Near its end, another hold can replace the pause, and the group is then listed only if it has waiting jobs.
    if ((await process.storage.wallTime()) + LONGEST_HOLD_MS >= until) return;
    this.#check(process, () => assert.ok((group?.hold?.until ?? 0) >= until, 'a pause was lost (R36)'));
  }

  async #trigger(process: Process): Promise<void> {
    const { payload } = this.#job('trigger');
    const serial = this.#serial;
    const unique = { key: 'debounced', until: 'started', replace: { maxDelayMs: 300 } } as const;
    await this.#enqueue(process, [{ ...JOB, payload, unique, delayMs: this.#below(2) * 100 }]);
    if (!process.dead) this.#lastTriggerSent = Math.max(this.#lastTriggerSent, serial);
  }

  #job(role: Task['role'], children?: number): NewJob {
    const serial = ++this.#serial;
    return { ...JOB, id: `${role}-${serial}`, payload: JSON.stringify({ role, serial, children } satisfies Task) };
  }

  #member(): NewJob {
    const options = { priority: this.#below(10), delayMs: this.#below(3) === 0 ? this.#below(300) : 0, maxAttempts: 1 + this.#below(3) };
    return { ...this.#job('member'), ...options, group: this.#someGroup() };
  }

  #someGroup(): NewJob['group'] {
    const limit = GROUP_LIMITS[this.#below(GROUP_LIMITS.length)]!;
    return { key: `limit ${limit}`, limit };
  }

  #someMember(): string {
    return `member-${1 + this.#below(this.#serial)}`;
  }

  #check(process: Process, check: () => void): void {
    try {
      if (!process.dead) check();
    } catch (error) {
      this.#failure ??= error as Error;
    }
  }

  #below(n: number): number {
    return Math.floor(this.random() * n);
  }
}
