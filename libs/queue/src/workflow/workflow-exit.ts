import { fatal } from '../handler/context-errors.js';
import type { ContextPort, HandlerExit } from './context-port.js';
import type { Call } from './pending-calls.js';
import { listed } from './shape-warnings.js';
import { handled, type StepScheduler } from './step-scheduler.js';
import type { Steps } from './steps/steps.js';
import type { Waits } from './waits/waits.js';

const FINISHED = 'the handler has already finished';

/** The state of the calls at the moment when the handler returned or threw. */
interface Ending {
  readonly forgotten: readonly Call[];
  readonly isReacting: boolean;
}

/** Decides what happens to a workflow's running steps and pending waits when its handler returns or throws. */
export class WorkflowExit implements HandlerExit {
  #ending: Ending | undefined;

  constructor(
    private readonly port: ContextPort,
    private readonly scheduler: StepScheduler,
    private readonly steps: Steps,
    private readonly waits: Waits,
  ) {}

  get hasFinished(): boolean {
    return this.#ending !== undefined;
  }

  finished(): Ending {
    const { calls } = this.scheduler;
    return (this.#ending ??= { forgotten: calls.forgotten(), isReacting: calls.isReacting });
  }

  async returned(): Promise<void> {
    const forgotten = this.scheduler.isClosed ? [] : this.finished().forgotten;
    this.scheduler.moves.note();
    this.waits.busy.moved();
    this.waits.overtaking.watch();
    if (forgotten.length === 0) this.steps.stopWaiting();
    if (this.waits.busy.release) await this.waits.busy.release;
    // The handler may not have awaited a step that was kept from starting, and the job must be neither done nor undone without that step.
    if (this.steps.stopped) await this.steps.stopped;
    if (forgotten.length > 0) throw fatal(new Error(`the handler returned too early: it did not await ${listed(forgotten)}`));
    this.scheduler.warnOfPending();
    if (!this.port.signals.protectsSteps) return;
    this.scheduler.close(new Error(FINISHED));
    await this.scheduler.idle();
  }

  async threw(thrown: unknown): Promise<unknown> {
    const { signals } = this.port;
    const { isReacting } = this.finished();
    this.scheduler.moves.note(thrown);
    const { release } = this.waits.busy;
    if (release) return release.then(() => thrown).catch((error: unknown) => error);
    if (this.steps.stopped && !this.steps.isFailure(thrown)) await this.steps.stopped.catch(() => undefined);
    // Branches of the handler that are still running must not start a step or a wait.
    const refusal = new Error(FINISHED);
    this.scheduler.close(refusal);
    this.waits.overtaking.watch();
    await this.steps.finishRunning(refusal);
    // A cancellation that makes one branch throw leaves the others their second to finish, unless they may share the handler's signal.
    const hasGrace = !signals.protectsSteps && signals.isCancelled && signals.readsOutsideSteps === 0;
    if (hasGrace) void handled(this.port.call('awaitSteps', {}));
    // A clean-up needs the values of all running steps, however long they take (W5).
    if (signals.protectsSteps || hasGrace) await this.scheduler.idle();
    // A job that was cancelled or taken from its worker has not failed, and keeps its failures as it keeps its steps.
    return signals.signal.aborted ? thrown : this.steps.unwind(thrown, isReacting).catch(() => thrown);
  }
}
