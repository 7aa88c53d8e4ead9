import { InvalidArgumentError, LIMITS, OrchdError, SIGNAL_NAME_PATTERN } from '@orchd/storage/core';
import type { ReleaseOptions, StorageAdapter, StoredSignal } from '@orchd/storage/core';
import { is, MAX_LEADING_STARTS, requireCapability } from '@orchd/storage/internal';
import type { DurableCalls, WaitRequest, WaitsRequest, WaitStatus } from '../../workflow/context-port.js';
import { waitCall } from '../../handler/context-errors.js';
import { stringify } from '../../job/json-text.js';
import { setTimeout } from '../../real-timers.js';
import { readSignals } from '../../workflow/saved/saved-values.js';
import { stepKey, stepText } from '../../workflow/saved/step-format.js';
import { changedDeadlines, changeWaits, waitId, type ChangedDeadlines } from '../../workflow/saved/wait-changes.js';
import type { Delivery } from '../delivery.js';
import { POLICY } from '../policy.js';
import type { Wait } from '../settle/settler.js';
import type { ChildStore } from './child-store.js';

/** The calls in a join of children usually finish in one delivery, so ordering them must not read every child. */
const MAX_JOINED_CHILDREN = 100;

/** Takes the place of a wait's id in the change that `wake` stores. Its deadline is the time that the handler needs. */
const BUSY = '(busy)';
const RELEASE_POLL_MS = 20;

type Retrying = <T>(delivery: Delivery, call: () => Promise<T>) => Promise<T>;

/** The pool's side of waits. It reads what has happened, and `Waits` decides what follows from that. */
export class WaitCalls {
  /** An operator can change only a job that is not running, so one read is enough for a delivery. */
  readonly #changes = new WeakMap<Delivery, Promise<ChangedDeadlines>>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly children: ChildStore,
    private readonly retrying: Retrying,
  ) {}

  /** Resolves with the status of each wait. */
  async look(delivery: Delivery, request: WaitsRequest): Promise<WaitStatus[]> {
    const { waits } = request;
    for (const wait of waits) this.#check(delivery, wait);
    // The time is taken before the reads, so that a wait cannot time out although a signal was stored in time.
    const startedAt = delivery.times.now();
    const signals = await this.#oldestSignals(delivery, request);
    const now = Math.max(startedAt, ...[...signals.values()].map(({ at }) => at));
    const statuses = await Promise.all(
      waits.map((wait) => this.#statusOf(delivery, wait, now, wait.takesSignal ? signals.get(wait.state.signal!) : undefined)),
    );
    const due = waits.filter((_, i) => statuses[i]!.at !== undefined);
    if (due.length < 2) return statuses;
    // Reading the children is expensive, so their exact time is determined only if it decides the order.
    const limit = due.every(({ kind }) => kind === 'children') ? MAX_JOINED_CHILDREN : Infinity;
    for (const [i, { kind, name }] of waits.entries()) {
      if (kind !== 'children' || !statuses[i]!.isSatisfied) continue;
      const finishedAt = await this.retrying(delivery, () => this.children.finishedAt(delivery.job, name, limit));
      if (finishedAt !== undefined) statuses[i] = { ...statuses[i]!, at: Math.min(finishedAt, statuses[i]!.until!) };
    }
    return statuses;
  }

  /** Returns the release for these waits. It is recorded in the wait with the earliest deadline, which is the one that an operator can change. */
  release(delivery: Delivery, { waits, signals, maxMs = Infinity, sharesChildren }: DurableCalls['suspend']['argument']): Wait {
    for (const wait of waits) this.#check(delivery, wait);
    const { job, times } = delivery;
    const { kind, name, state } = waits.reduce((first, wait) => (deadlineOf(wait) < deadlineOf(first) ? wait : first));
    const forChildren = waits.some((wait) => wait.kind === 'children');
    const awaited = signals.map(({ name, taken }) => ({ name, seen: taken.length }));
    const [signal, ...others] = this.storage.capabilities.combinedWaits ? awaited : awaited.slice(0, forChildren ? 0 : 1);
    // The storage wakes a parent only when all of its children have finished (R22), and may be unable to wait for everything at once.
    const mustPoll = (forChildren && sharesChildren === true) || awaited.length > others.length + Number(signal !== undefined);
    const dueInMs = Math.max(0, (state.until ?? Infinity) - times.now());
    const release: ReleaseOptions = {
      inMs: Math.min(dueInMs, mustPoll ? this.#pollDelayMs(delivery, waits) : Infinity, maxMs, LIMITS.durationMs),
      ...(forChildren && { forChildren }),
      ...(signal && { forSignal: others.length > 0 ? { ...signal, others } : signal }),
    };
    const seen = signals.find((each) => each.name === state.signal)?.taken.length;
    const key = stepKey(kind, name);
    const text = stepText(name, stringify({ ...state, seen, epoch: job.epoch, starts: job.starts, releases: job.releases }));
    return { key, text, note: times.note(key), release };
  }

  /** The lease is gone, so the time is stored as an operator's change is. An early delivery does not shorten a wait. */
  async wake({ id, epoch, ms }: DurableCalls['wake']['argument']): Promise<void> {
    for (let polls = 1; ; polls++) {
      const job = await this.storage.get(id);
      if (job?.epoch !== epoch) return;
      if (job.state === 'delayed') await changeWaits(this.storage, job, [BUSY], ms, () => this.storage.promote(id));
      if (job.state !== 'active') return;
      // The release is still on its way.
      await new Promise((resolve) => setTimeout(resolve, polls * RELEASE_POLL_MS).unref());
    }
  }

  async readWake(delivery: Delivery): Promise<number> {
    return (await this.#changedDeadlines(delivery))(BUSY) ?? 0;
  }

  async readSignal(delivery: Delivery, seq: number): Promise<StoredSignal> {
    const [signal] = await this.retrying(delivery, () => readSignals(this.storage, delivery.job.id, { seq }));
    // Signals are deleted only with their job, so another worker has finished it.
    if (signal === undefined) throw new OrchdError('lease_lost', `job ${delivery.job.id} has been removed`);
    return signal;
  }

  /** Each poll is a start, and a job without `keepSlot` goes first only in its first starts (R10). It polls less often while it has any left. */
  #pollDelayMs({ job, times }: Delivery, waits: readonly WaitRequest[]): number {
    const { share, leadingShare, minMs, maxMs } = POLICY.waitPoll;
    const savesStarts = this.storage.capabilities.ranks && !job.group?.keepSlot && job.starts <= MAX_LEADING_STARTS;
    const waitedMs = times.now() - Math.max(...waits.map(({ kind, name }) => times.startOnce(stepKey(kind, name)).startedAt));
    return Math.max(minMs, Math.min(Math.ceil(waitedMs * (savesStarts ? leadingShare : share)), maxMs));
  }

  #check({ isCompleted }: Delivery, { kind, name, state }: WaitRequest): void {
    if (kind === 'signal') requireCapability(this.storage.capabilities, 'signals', 'waitForSignal');
    if (isCompleted) throw new InvalidArgumentError('name', `${waitCall(kind, name)} cannot be called after ctx.complete`);
    if (kind === 'signal') is.matching(SIGNAL_NAME_PATTERN)(state.signal === name ? 'name' : 'signal', state.signal as never);
  }

  /** Resolves with the oldest signal of each awaited name that no wait has taken. For several names, the values are left out. */
  async #oldestSignals(delivery: Delivery, { signals: awaited }: WaitsRequest): Promise<Map<string, NonNullable<WaitStatus['signal']>>> {
    if (awaited.length === 0) return new Map();
    const except = awaited.flatMap(({ taken }) => taken);
    const brief = awaited.length > 1;
    const query = brief ? { except, limit: LIMITS.signals, brief } : { except, limit: 1, name: awaited[0]!.name };
    const signals = await this.retrying(delivery, () => readSignals(this.storage, delivery.job.id, query));
    return new Map(signals.reverse().map(({ name, seq, at, text }) => [name, { seq, at, text: brief ? undefined : text }]));
  }

  async #statusOf(delivery: Delivery, wait: WaitRequest, now: number, signal: WaitStatus['signal']): Promise<WaitStatus> {
    const { kind, name, ms, state } = wait;
    const { job } = delivery;
    const isNew = state.until === undefined;
    const hasChildren = kind === 'children' && !(await this.retrying(delivery, () => this.children.hasOpen(job, name)));
    const satisfiedAt = hasChildren ? Math.min(isNew || wait.isKnown ? now : job.runAt, now) : signal?.at;
    let until = ms === undefined ? undefined : (state.until ?? (typeof ms === 'number' ? now + ms : ms.at));
    // A job is delivered after a deadline that an operator has postponed only if something else has woken it.
    const isDecided = kind === 'signal' || state.isOpen ? satisfiedAt! <= until! : hasChildren || until! <= now;
    if (until !== undefined && !isNew && !isDecided) {
      const changed = (await this.#changedDeadlines(delivery))(waitId(stepKey(kind, name), state));
      until = changed === undefined ? until : changed || now;
    }
    if (hasChildren) return { now, until, at: Math.min(satisfiedAt!, until!), isSatisfied: true };
    if (signal && signal.at <= (until ?? Infinity)) return { now, until, at: signal.at, isSatisfied: true, signal };
    return { now, until, at: until! <= now ? until : undefined };
  }

  #changedDeadlines(delivery: Delivery): Promise<ChangedDeadlines> {
    if (!this.#changes.has(delivery))
      this.#changes.set(
        delivery,
        this.retrying(delivery, () => changedDeadlines(this.storage, delivery.job)),
      );
    return this.#changes.get(delivery)!;
  }
}

function deadlineOf({ state }: WaitRequest): number {
  return state.until ?? Infinity;
}
