import type { CommandBatcher } from '../../../batching/command-batcher.js';

interface Held {
  readonly id: string;
  readonly retires: boolean;
  readonly send: () => void;
}

/**
 * Keeps cancellations and deletions behind earlier retries and updates, which may be waiting for their turn in their own batcher.
 * Otherwise, a cancellation could be undone by its job's retry, or free a group's slot before an update has reached the next job.
 */
export class ActionOrder<Action extends { readonly id: string }, Reply> {
  readonly #held: Held[] = [];
  /** While this is pending, every new action is held too. */
  #releasing: Promise<void> | null = null;
  /** True if `revise` has received an ordered action since it was last idle. */
  #hasOrdered = false;

  /** @param isOrdered recognizes an action for whose reply the next batch of `revise` waits */
  constructor(
    private readonly revise: CommandBatcher<Action, Reply>,
    private readonly retire: CommandBatcher<Action, Reply>,
    private readonly isOrdered: (action: Action) => boolean,
  ) {}

  push(action: Action, retires: boolean): Promise<Reply> {
    const batcher = retires ? this.retire : this.revise;
    if (this.revise.isIdle) this.#hasOrdered = false;
    // The cancellations of one turn stay together, because the first could free a slot for a job that a later one cancels.
    const mustWait = retires && this.#hasOrdered && !this.retire.isCollecting;
    if (!mustWait && this.#releasing === null) {
      this.#hasOrdered ||= this.isOrdered(action);
      return batcher.push(action);
    }
    return new Promise((resolve) => {
      this.#held.push({ id: action.id, retires, send: () => resolve(batcher.push(action)) });
      this.#releasing ??= this.#release();
    });
  }

  /** Resolves when every action has received its reply. */
  async idle(): Promise<void> {
    await this.#releasing;
    await Promise.all([this.revise.idle(), this.retire.idle()]);
  }

  async #release(): Promise<void> {
    await this.revise.idle();
    while (this.#held.length > 0) {
      const round = this.#takeRound();
      for (const { retires, send } of round) if (!retires) send();
      await this.revise.idle();
      for (const { retires, send } of round) if (retires) send();
      await this.retire.idle();
    }
    this.#releasing = null;
  }

  /** A round sends its cancellations last, so it ends before an action that has to follow the cancellation of its own job. */
  #takeRound(): Held[] {
    const retired = new Set<string>();
    for (const [index, { id, retires }] of this.#held.entries()) {
      if (retires) retired.add(id);
      else if (retired.has(id)) return this.#held.splice(0, index);
    }
    return this.#held.splice(0);
  }
}
