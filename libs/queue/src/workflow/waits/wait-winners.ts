// Saves which wait has finished first, so that every later delivery takes the same path.
import { withoutRelease, type SignalState, type WaitState } from '../saved/step-format.js';
import type { History } from '../history.js';
import type { SignalWaits } from './signal-waits.js';
import type { StepLog } from '../step-log.js';
import type { Wait } from './wait-looks.js';

const KINDS = ['sleep', 'children', 'signal'] as const;

export class WaitWinners {
  /** Whether a wait has finished next to others in this delivery. */
  hasWinner = false;
  /** The highest turn that is saved. It is read on first use. */
  #lastTurn: number | undefined;

  constructor(
    private readonly log: StepLog,
    private readonly history: History,
    private readonly signals: SignalWaits,
  ) {}

  /**
   * Saves the winner among concurrent waits with its turn, and the others as open. The winner has no outcome if its schema rejects the
   * signal.
   */
  async saveAmong(waits: readonly Wait[], winner: Wait | undefined): Promise<void> {
    // The others are saved first, so that a replay cannot take one of them for a wait that has finished alone.
    for (const wait of waits) {
      const { until } = wait.status!;
      if (wait === winner || (wait.state.isOpen && !wait.state.hasLost && wait.state.until === until)) continue;
      this.history.defer(() => this.save(wait, { ...withoutRelease(wait.state), until, isOpen: true, hasLost: undefined }));
    }
    await this.history.commit();
    if (!winner) return;
    this.hasWinner = true;
    this.#lastTurn ??= Math.max(0, ...KINDS.flatMap((kind) => this.log.all<WaitState>(kind)).map(({ turn = 0 }) => turn));
    await this.saveOutcome(winner, ++this.#lastTurn);
  }

  async saveOutcome(wait: Wait, turn = wait.state.turn): Promise<void> {
    const { call, state, schema } = wait;
    const { at, until, isSatisfied } = wait.status!;
    if (call.kind === 'signal') wait.state = await this.signals.take(call.name, state as SignalState, wait.status!, schema, turn);
    else if (turn !== state.turn || until !== state.until)
      await this.save(wait, {
        ...withoutRelease(state),
        until,
        at: turn && isSatisfied && at,
        turn,
        isOpen: undefined,
        hasLost: undefined,
      });
    // This delivery may save nothing else, and no other record shows when the children had finished.
    else if (isSatisfied && state.starts !== undefined && state.at === undefined) await this.save(wait, { ...state, at });
  }

  async save(wait: Wait, state: Wait['state']): Promise<void> {
    await this.log.save(wait.call.kind, wait.call.name, state);
    wait.state = state;
  }
}

/** Children can be retried, so a `ctx.children` call has to look again, unless it has a place among the steps. */
export function hasOutcome({ call: { kind }, state }: Wait): boolean {
  if (kind === 'signal') return state.seq !== undefined || state.timedOut === true;
  return state.turn !== undefined && (kind === 'sleep' || state.place !== undefined);
}

/** Of the waits that may have finished before, the one that did so first. Nothing is saved when a sleep or children finish alone. */
export function firstSaved(waits: readonly Wait[]): Wait | undefined {
  return waits
    .filter((wait) => (wait.call.kind === 'signal' ? hasOutcome(wait) : wait.state.until !== undefined && !wait.state.isOpen))
    .sort((a, b) => (a.state.turn ?? 0) - (b.state.turn ?? 0) || a.call.number - b.call.number)[0];
}
