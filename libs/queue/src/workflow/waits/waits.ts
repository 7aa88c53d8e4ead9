import type { SignalOutcome } from '../../handler/durable-context.js';
import type { Schema } from '../../job/schema.js';
import { withoutRelease, type SignalState } from '../saved/step-format.js';
import { BusyHandler } from './busy-handler.js';
import type { ContextPort } from '../context-port.js';
import type { History } from '../history.js';
import { Overtaking } from './overtaking.js';
import type { Answer } from '../pause-order.js';
import type { Call } from '../pending-calls.js';
import { SignalWaits } from './signal-waits.js';
import type { StepLog } from '../step-log.js';
import type { StepScheduler } from '../step-scheduler.js';
import { WaitLooks, type Wait } from './wait-looks.js';
import { WaitReplay } from './wait-replay.js';
import { firstSaved, hasOutcome, WaitWinners } from './wait-winners.js';

/** How long a replayed wait gives the handler to reach the step that it had overtaken. A deploy may have removed that step. */
const CATCH_UP_MS = 5000;

/**
 * Serves the waits of a delivery (ADR 0080). While no step runs, each round lets the wait continue that was satisfied first, or releases
 * the job until one of them may be. Next to a step, `Overtaking` lets them continue.
 */
export class Waits {
  readonly busy: BusyHandler;
  readonly overtaking: Overtaking;
  readonly replay: WaitReplay;
  readonly #signals: SignalWaits;
  readonly #looks: WaitLooks;
  readonly #winners: WaitWinners;
  /** The waits that an earlier delivery has saved. */
  readonly #resumed = new WeakSet<Call>();

  constructor(
    private readonly port: ContextPort,
    job: { readonly id: string; readonly epoch: number },
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
    private readonly history: History,
  ) {
    this.busy = new BusyHandler(port, job, log, scheduler);
    this.#signals = new SignalWaits(port, log, scheduler.calls);
    this.#looks = new WaitLooks(port, scheduler, this.#signals);
    this.#winners = new WaitWinners(log, history, this.#signals);
    this.replay = new WaitReplay(scheduler, history, this.#looks, this.#signals);
    this.overtaking = new Overtaking(port, log, scheduler, history, this.#looks, this.#winners, this.replay);
  }

  /** Resolves if the handler can continue, and otherwise throws `JobSuspended`. Only a wait for a signal has an outcome. */
  async wait(call: Call, ms: Wait['ms'], state: Wait['state'], schema?: Schema): Promise<SignalOutcome | undefined> {
    const saved = this.log.value<Wait['state']>(call.kind, call.name);
    if (saved?.epoch !== undefined || saved?.isOpen) this.#resumed.add(call);
    // A clean-up does not replay the steps among which a wait of the handler has its place.
    const wait: Wait = { call, ms, schema, state: this.log.inCleanUp && !saved?.inCleanUp ? { ...state, place: undefined } : state };
    this.#looks.all.set(call, wait);
    if (call.kind === 'signal') this.#signals.called(call, state.signal!);
    const served = this.scheduler.pause({ call, rank: 'wait', ask: this.#playRound });
    this.#changed();
    await served;
    if (call.kind === 'signal') this.#signals.received(call, wait.state as SignalState);
    return wait.outcome;
  }

  /** Stops serving the loser of a `ctx.race`. A replay closes it again, so the saved mark is only for operators. */
  close(call: Call): void {
    const { calls } = this.scheduler;
    calls.close(call);
    this.replay.advance();
    const wait = this.#looks.all.get(call);
    this.history.defer(async () => {
      if (wait?.state.isOpen && !wait.state.hasLost && !calls.has(call))
        await this.#winners.save(wait, { ...withoutRelease(wait.state), hasLost: true });
    });
  }

  reopen(call: Call): void {
    this.scheduler.reopen(call);
    this.#changed();
  }

  /**
   * Children can overtake a step, but their failure must not, or a `catch` block could undo that step's work too early. If a page of their
   * outcomes has to wait, this returns a promise that resolves once no step is running or has attempts left.
   */
  holdFailure(call: Call, children: readonly { readonly name: string; readonly state: string | null }[]): Promise<void> | undefined {
    const wait = this.#looks.all.get(call)!;
    const { place } = wait.state;
    const failed = place && children.find(({ name, state }) => state !== 'done' || name === place.failedChild);
    if (!failed) return undefined;
    if (place.failedChild === undefined)
      this.history.defer(() => this.#winners.save(wait, { ...wait.state, place: { ...place, failedChild: failed.name } }));
    const ask = async (): Promise<Answer> => {
      await this.history.commit();
      // If the child has been retried, the job waits for it again.
      wait.status = undefined;
      return (await this.#looks.due([wait])).length > 0 ? call : this.#suspend([wait]);
    };
    return this.scheduler.pause({ call, rank: 'failure', ask });
  }

  #changed(): void {
    this.replay.advance();
    this.overtaking.watch();
  }

  readonly #playRound = async (round: readonly Call[]): Promise<Answer> => {
    const { moves, calls } = this.scheduler;
    const movesBefore = moves.count;
    const hasMoved = (): boolean => moves.count > movesBefore;
    const pending = round.map((call) => this.#looks.all.get(call)!);
    await this.history.commit(round[0]!.name);

    const saved = firstSaved(pending);
    if (saved) {
      if (this.replay.isAhead(saved) && (hasMoved() || (await moves.next(CATCH_UP_MS)))) return 'undecided';
      if (hasOutcome(saved) || (await this.#findWinner([saved], false))) return this.#resolve(saved);
      // A wait with a turn has finished before, so one of its children has been retried. The later outcomes must not overtake it.
      if (saved.state.turn !== undefined) return hasMoved() ? 'undecided' : this.#suspend([saved]);
    }

    // Of two waits for one signal, the older one may have lost a race, so the newest wait comes first.
    const waits = pending.toSorted((a, b) => b.call.after.outcomes - a.call.after.outcomes);
    // A wait can lose a `ctx.race` before its first look. Without a turn of its own, a replay would put it before the winner.
    const { call, state } = waits[0]!;
    const isConcurrent = waits.length > 1 || state.isOpen === true || call.races !== undefined || calls.isOutlived(call);
    const winner = saved && waits.length === 1 ? undefined : await this.#findWinner(waits, isConcurrent);
    if (winner) return winner.call.kind !== 'signal' || hasOutcome(winner) ? this.#resolve(winner) : 'undecided';
    const isEarly = !this.#winners.hasWinner && !this.overtaking.hasRunStep && round.some((call) => this.#resumed.has(call));
    if (isEarly) await this.busy.readWake();
    return hasMoved() ? 'undecided' : this.busy.suspendUnlessBusy(round, (maxMs) => this.#suspend(waits, maxMs));
  };

  /** Resolves with the wait that was satisfied first, once its outcome is saved. It has none if its schema has rejected the signal. */
  async #findWinner(waits: readonly Wait[], isConcurrent: boolean): Promise<Wait | undefined> {
    const [winner] = await this.#looks.due(waits);
    if (isConcurrent) await this.#winners.saveAmong(waits, winner);
    else if (winner) await this.#winners.saveOutcome(winner);
    return winner;
  }

  /** A large signal is read within the round, so that the next outcome cannot overtake it. */
  async #resolve(wait: Wait): Promise<Call> {
    const { call, state, schema } = wait;
    if (call.kind === 'signal') wait.outcome = await this.#signals.outcomeOf(state as SignalState, schema);
    return call;
  }

  async #suspend(waits: readonly Wait[], maxMs?: number): Promise<Answer> {
    await this.port.call('suspend', { ...this.#looks.release(waits), maxMs });
    return 'released';
  }
}
