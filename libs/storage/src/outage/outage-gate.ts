import { hasCode, MAX_TIMER_MS, OrchdError, type Clock, type RecordChange, type StorageHealth } from '../contract/index.js';
import { clearInterval, setInterval } from '../runtime/real-time.js';
import { LeaseGrace } from './lease-grace.js';

export interface OutageGateOptions {
  readonly clock: Clock;
  /** Calls wait until the outage is this old. */
  readonly waitMs: number;
  /** Sends a request to the server, and never rejects. The server is back if `lost` has not been called by the time it resolves. */
  readonly probe: () => Promise<unknown>;
  /** Called after the process was suspended or blocked. Its idle connections may have been closed without its knowledge. */
  readonly onResume: () => void;
}

/** Identifies calls whose order the adapter keeps even if they run concurrently. Null means that a call has no such peers. */
export type Batch = object | null;

interface Call {
  readonly number: number;
  readonly isOrdered: boolean;
  readonly batch: Batch;
  readonly send: () => Promise<unknown>;
  readonly resolve: (value: never) => void;
  reject: (error: unknown) => void;
  /** How often the call may still be sent again after `outcome_unknown`. */
  resends: number;
  /** A call that keeps failing although the probes succeed must not wait for ever, so it keeps the deadline of its first outage. */
  expiresMs: number;
}

/**
 * - `up`: calls are sent at once.
 * - `down`: the server is unreachable.
 * - `back`: the server is reachable, but a call from before the outage is still running, and may have to be sent again.
 * - `replaying`: the waiting calls are being sent, and new ones queue behind them.
 */
type Phase = 'up' | 'down' | 'back' | 'replaying';

export const MAX_WAITING_CALLS = 20_000;
const READS: Batch = {};
const TICK_MS = 1000;
/** The interval of the ticks, and so of the probes, while calls may wait. */
const FAST_TICK_MS = 250;
/** A longer gap between two ticks means that the process was not running. */
const SUSPENDED_MS = 2000;
/** Connections fail one by one, so a loss this soon after an outage is reported as a part of it. */
const SAME_OUTAGE_MS = 10_000;

/**
 * Makes calls wait while a server is unreachable, and sends them in their original order when it is back. A call that fails with
 * `storage_unavailable` during an outage has had no effect (R15), so it waits too. Any other failure reaches the caller, unless it has
 * asked for resends.
 *
 * Once the outage is older than `waitMs`, the waiting calls are rejected, and new calls succeed or fail without the gate.
 */
export class OutageGate {
  /** It learns of every outage, even if calls do not wait. */
  readonly leases: LeaseGrace;
  #isOpen = false;
  #phase: Phase = 'up';
  #reason = new OrchdError('storage_unavailable', 'the server is unreachable');
  #losses = 0;
  /** The first and the last sign of the latest outage, in monotonic time. */
  #signs: { readonly firstMs: number; readonly lastMs: number } | null = null;
  /** False while an outage is only suspected. The number of waiting calls is not limited then, because a burst itself blocks the process. */
  #hasFailed = false;
  /** The time for which this process has been running, as of the last tick. A suspension does not count. */
  #runMs = 0;
  /** When calls stop waiting, on the scale of `#runMs`. A loss during the replay belongs to the same outage. */
  #expiresMs = 0;
  #waiting: Call[] = [];
  #lastNumber = 0;
  #runningOrdered = 0;
  /** A round of the replay covers the calls that were waiting when it started. */
  #round = { size: Infinity, left: 0 };
  #isProbing = false;
  #tickedAt = 0;
  #cancelTick = (): void => undefined;
  /** Without this timer, a script that awaits a waiting call would exit silently. */
  #keepAlive: NodeJS.Timeout | undefined;
  #onReplayed = (): void => undefined;

  constructor(private readonly options: OutageGateOptions) {
    this.leases = new LeaseGrace(options.clock);
  }

  /** While this is not null, the adapter should fail its unsent writes with it, so that none of them overtakes a waiting call. */
  get blockedBy(): OrchdError | null {
    return this.#isWaitingForServer || this.#phase === 'back' ? this.#reason : null;
  }

  get health(): Pick<StorageHealth, 'lastOutage'> {
    if (this.#signs === null) return {};
    const nowMs = this.options.clock.monoMs();
    const endedAgoMs = this.#phase === 'down' ? 0 : nowMs - this.#signs.lastMs;
    return { lastOutage: { startedAgoMs: nowMs - this.#signs.firstMs, endedAgoMs } };
  }

  open(): void {
    this.#isOpen = true;
    this.#phase = 'up';
    this.leases.open();
    this.#tickIn(TICK_MS);
  }

  /** Rejects the calls that are waiting for the server. If the server is back, it resolves when they have been sent. */
  async close(): Promise<void> {
    this.#isOpen = false;
    this.#cancelTick();
    await new Promise<void>((resolve) => {
      this.#onReplayed = resolve;
      this.#advance();
    });
  }

  /**
   * Runs a call after the calls that are already waiting. Rejects with `storage_busy` if an outage has left too many of them.
   *
   * @param resends how often the call is sent again if an outage leaves its outcome unknown
   */
  inOrder<T>(send: () => Promise<T>, batch: Batch = null, resends = 0): Promise<T> {
    return this.#add(send, true, batch, resends);
  }

  /** Like `inOrder` for concurrent calls, of which only those without an effect are sent again. Resolves with the value or error of each. */
  async eachInOrder<Item, T>(items: readonly Item[], send: (item: Item) => Promise<T>): Promise<(T | Error)[]> {
    const outcomes: (T | Error)[] = [];
    let unsent = [...items.keys()];
    await this.inOrder(async () => {
      const settled = await Promise.allSettled(unsent.map((at) => send(items[at]!)));
      settled.forEach((call, i) => (outcomes[unsent[i]!] = call.status === 'fulfilled' ? call.value : (call.reason as Error)));
      unsent = unsent.filter((at) => hasCode(outcomes[at], 'storage_unavailable'));
      if (unsent.length > 0) throw outcomes[unsent[0]!] as Error;
    }).catch((error: Error) => unsent.forEach((at) => (outcomes[at] = error)));
    return outcomes;
  }

  /** Like `inOrder`, but consecutive reads are replayed together. */
  read<T>(send: () => Promise<T>): Promise<T> {
    return this.inOrder(send, READS);
  }

  /** Like `inOrder` for a durable record. Other records, such as heartbeats, are rewritten regularly and do not wait. */
  ifDurable<T>({ durable }: RecordChange, send: () => Promise<T>): Promise<T> {
    return durable ? this.inOrder(send) : send();
  }

  /** Runs a call of a lease holder. It is sent as soon as the server is back, because a long replay must not cost the lease. */
  urgently<T>(send: () => Promise<T>): Promise<T> {
    return this.#add(send, false, null);
  }

  /** Call this for every sign that the server is unreachable, before the failed call rejects. */
  lost(reason: Error): void {
    this.suspect(reason);
    this.#hasFailed = true;
  }

  /** Makes calls wait until a probe has reached the server, although nothing has failed yet. */
  suspect(reason: Error): void {
    this.leases.interrupted();
    this.#recordSign();
    if (this.options.waitMs === 0) return;
    this.#noticeSuspension();
    this.#losses++;
    this.#reason = hasCode(reason, 'storage_unavailable')
      ? reason
      : new OrchdError('storage_unavailable', reason.message, { cause: reason.cause });
    if (this.#phase === 'up') {
      this.#hasFailed = false;
      this.#expiresMs = this.#runMs + this.options.waitMs;
      // Often only one connection has failed, so the first probe is not delayed.
      this.#tickIn(0);
    }
    this.#phase = 'down';
    this.#advance();
  }

  /** During an outage, checks now whether the server is back. */
  async probe(): Promise<void> {
    if (this.#phase !== 'down' || this.#isProbing || !this.#isOpen) return;
    const losses = this.#losses;
    this.#isProbing = true;
    await this.options.probe();
    this.#isProbing = false;
    if (losses !== this.#losses) return;
    this.#recordSign();
    this.#phase = this.#waiting.length > 0 ? 'back' : 'up';
    this.#advance();
  }

  #recordSign(): void {
    const nowMs = this.options.clock.monoMs();
    const isSame = this.#signs !== null && (this.#phase === 'down' || nowMs - this.#signs.lastMs < SAME_OUTAGE_MS);
    this.#signs = { firstMs: isSame ? this.#signs!.firstMs : nowMs, lastMs: nowMs };
  }

  get #isWaitingForServer(): boolean {
    return this.#phase === 'down' && this.#isOpen && this.#runMs < this.#expiresMs;
  }

  #add<T>(send: () => Promise<T>, isOrdered: boolean, batch: Batch, resends = 0): Promise<T> {
    this.#noticeSuspension();
    return new Promise<T>((resolve, reject) => {
      const call: Call = { number: ++this.#lastNumber, isOrdered, batch, send, resolve, reject, resends, expiresMs: Infinity };
      const isBehindOthers = isOrdered && (this.#phase === 'back' || this.#phase === 'replaying');
      if (this.#isWaitingForServer || isBehindOthers) this.#hold(call);
      else void this.#send(call);
    });
  }

  #hold(call: Call): void {
    if (this.#hasFailed && this.#waiting.length >= MAX_WAITING_CALLS) {
      return call.reject(new OrchdError('storage_busy', `${MAX_WAITING_CALLS} calls are already waiting for the server`));
    }
    call.expiresMs = Math.min(call.expiresMs, this.#expiresMs);
    this.#waiting.push(call);
    this.#keepAlive ??= setInterval(() => undefined, MAX_TIMER_MS);
  }

  /** From now on, the call can only fail with its first `outcome_unknown`, because any other error promises that it had no effect (R15). */
  #holdInDoubt(call: Call, doubt: OrchdError): void {
    const { reject } = call;
    call.reject = () => reject(doubt);
    call.resends--;
    this.#hold(call);
  }

  async #send(call: Call): Promise<void> {
    if (call.isOrdered) this.#runningOrdered++;
    try {
      call.resolve((await call.send()) as never);
    } catch (error) {
      const mayWait = this.blockedBy !== null && this.#runMs < call.expiresMs;
      if (mayWait && hasCode(error, 'storage_unavailable')) this.#hold(call);
      else if (mayWait && call.resends > 0 && hasCode(error, 'outcome_unknown')) this.#holdInDoubt(call, error);
      else call.reject(error);
    }
    if (call.isOrdered) this.#runningOrdered--;
    if (this.#phase !== 'up' && this.#runningOrdered === 0) this.#advance();
  }

  /** Rejects or sends the waiting calls, as far as the phase allows. */
  #advance(): void {
    if (this.#phase === 'down' && !this.#isWaitingForServer) for (const { reject } of this.#waiting.splice(0)) reject(this.#reason);
    if (this.#phase === 'back') this.#startReplay();
    if (this.#phase === 'replaying' && this.#runningOrdered === 0) this.#replayNext();
    if (this.#waiting.length > 0) return;
    clearInterval(this.#keepAlive);
    this.#keepAlive = undefined;
    this.#onReplayed();
  }

  #startReplay(): void {
    if (this.#runningOrdered === 0) this.#phase = 'replaying';
    this.#round = { size: Infinity, left: 0 };
    // The calls that had been sent have joined the others late.
    this.#waiting.sort((a, b) => a.number - b.number);
    const urgent = this.#waiting.filter(({ isOrdered }) => !isOrdered);
    this.#waiting = this.#waiting.filter(({ isOrdered }) => isOrdered);
    for (const call of urgent) void this.#send(call);
  }

  /** Sends the next call, together with those directly behind it that belong to the same batch. */
  #replayNext(): void {
    const waiting = this.#waiting;
    // If calls arrive faster than they are replayed, the replay would never finish. These calls were all made after the outage.
    const isFallingBehind = this.#round.left <= 0 && waiting.length >= this.#round.size;
    if (waiting.length === 0 || isFallingBehind) {
      this.#phase = 'up';
      for (const call of waiting.splice(0)) void this.#send(call);
      return;
    }
    if (this.#round.left <= 0) this.#round = { size: waiting.length, left: waiting.length };
    const { batch } = waiting[0]!;
    let count = 1;
    while (batch !== null && waiting[count]?.batch === batch) count++;
    this.#round.left -= count;
    for (const call of waiting.splice(0, count)) void this.#send(call);
  }

  /** A resumed process may handle a request before it runs its timers. */
  #noticeSuspension(): void {
    if (this.#isOpen && this.options.clock.wallMs() - this.#tickedAt > SUSPENDED_MS) this.#tick();
  }

  #tick(): void {
    // The monotonic clock may stop while a virtual machine is suspended.
    const elapsedMs = this.options.clock.wallMs() - this.#tickedAt;
    const wasSuspended = elapsedMs > SUSPENDED_MS;
    this.#runMs += wasSuspended ? FAST_TICK_MS : Math.max(0, elapsedMs);
    this.#tickIn(this.#isWaitingForServer ? Math.min(FAST_TICK_MS, this.#expiresMs - this.#runMs) : TICK_MS);
    if (wasSuspended) {
      // An outage may have come and gone in the meantime.
      this.leases.interrupted();
      this.options.onResume();
    }
    if (this.#phase === 'up') return;
    this.#advance();
    void this.probe();
  }

  #tickIn(ms: number): void {
    const { clock } = this.options;
    this.#cancelTick();
    this.#tickedAt = clock.wallMs();
    if (this.#isOpen) this.#cancelTick = clock.setTimer(ms, () => this.#tick());
  }
}
