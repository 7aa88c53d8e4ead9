import { JobSuspended } from '../../handler/durable-context.js';
import { causesOf } from '../../handler/failure-text.js';
import { afterMicrotasks } from '../../real-timers.js';
import { busyMark, RESERVED } from '../saved/reserved.js';
import { warnOnce, type ContextPort } from '../context-port.js';
import type { Answer } from '../pause-order.js';
import type { Call } from '../pending-calls.js';
import { listed } from '../shape-warnings.js';
import type { StepLog } from '../step-log.js';
import { handled, type StepScheduler } from '../step-scheduler.js';

/** The bounds of the time that a handler gets for its code outside of steps. */
const MIN_BUSY_MS = 1000;
const MAX_BUSY_MS = 60_000;
/** That time is this multiple of what the code has taken before. */
const BUSY_FACTOR = 4;

/** Releases the job for its waits, and for at most `maxMs`. */
type Suspend = (maxMs?: number) => Promise<Answer>;

/**
 * Keeps a job from waiting while its handler is busy outside of steps. That shows only when the handler moves on although its waits have
 * been rejected. It then has to run again, and gets four times as long for that code before the job waits.
 *
 * If all pending waits may have lost a race, they are rejected before the release, so the worker can save that time itself. Otherwise the
 * job is released at once, and has to be woken.
 */
export class BusyHandler {
  /** Set once the waits have been rejected ahead of the release. The job must not be settled in any other way. */
  release: Promise<Answer> | undefined;
  /** The time that an earlier delivery has asked for when it woke the job. */
  #wokenForMs = 0;
  #hasHelped = false;
  /** How long the handler was given in vain before the last release, and when that was. */
  #released: { readonly givenMs: number; readonly atMs: number } | undefined;

  constructor(
    private readonly port: ContextPort,
    private readonly job: { readonly id: string; readonly epoch: number },
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
  ) {}

  /** Call this if the job was delivered although none of its waits has finished. */
  async readWake(): Promise<void> {
    this.#wokenForMs ||= await this.port.call('readWake', {});
  }

  async suspendUnlessBusy(waits: readonly Call[], release: Suspend): Promise<Answer> {
    const { calls, moves } = this.scheduler;
    const { outcomes } = calls.received;
    const mark = this.#mark;
    const givenMs = Math.max(this.#wokenForMs, mark && outcomes <= mark.outcomes ? mark.ms : 0);
    if (givenMs > 0 && (await moves.next(givenMs))) {
      this.#hasHelped = true;
      // Every later delivery replays that code.
      if (outcomes > (mark?.outcomes ?? -1) || givenMs > mark!.ms) await this.#saveMark(outcomes, givenMs);
      return 'undecided';
    }
    // A move that follows the rejection of the waits without any I/O is a reaction to it.
    const watch = (): void => void afterMicrotasks().then(() => (this.#released = { givenMs, atMs: performance.now() }));
    const suspend: Suspend = async (maxMs) => {
      watch();
      const answer = await release(maxMs);
      if (this.#released) watch();
      this.#released = undefined;
      return answer;
    };
    if (!waits.every((wait) => calls.mayHaveLost(wait))) return suspend();
    // This is probably a join with a slow `catch` block, but the code may also have been slower than before. It gets ever rarer chances.
    if (outcomes === mark?.outcomes) return suspend(Math.max(MAX_BUSY_MS, this.log.facts.now - mark.at));
    return (this.release = handled(this.#rejectFirst(waits, givenMs, suspend)));
  }

  /** Call this when the handler makes a durable call or returns. After the release, that shows a branch that was busy. */
  moved(call?: Call): void {
    if (!this.#released) return;
    const { port, job } = this;
    const { givenMs, atMs } = this.#released;
    this.#released = undefined;
    const ms = busyMs(givenMs + performance.now() - atMs);
    const problem = `${call ? listed([call]) : 'the rest of a branch'} runs only after another wait has finished, because its branch was busy outside of steps`;
    const warn = (): void => warnOnce(port, 'busy branch', `${problem}. In concurrent branches, await only steps and waits`);
    // If more time has not helped, the move comes from a block that has caught the suspension, or from very slow code.
    if (givenMs > 0 && !(this.#hasHelped && ms > givenMs)) warn();
    else port.call('wake', { id: job.id, epoch: job.epoch, ms }).catch(warn);
  }

  get #mark(): ReturnType<typeof busyMark.read> {
    return busyMark.read(this.log.reserved.get(RESERVED.busy));
  }

  async #saveMark(outcomes: number, ms: number): Promise<void> {
    const { log } = this;
    const before = this.#mark ?? { outcomes: 0, ms: 0 };
    const text = busyMark.text({ outcomes: Math.max(outcomes, before.outcomes), ms: Math.max(ms, before.ms), at: log.facts.now });
    log.reserved.set(RESERVED.busy, text);
    await log.saveReserved(RESERVED.busy, text);
  }

  /** In a join, `JobSuspended` comes back out of the handler. */
  async #rejectFirst(waits: readonly Call[], givenMs: number, suspend: Suspend): Promise<Answer> {
    const { port, scheduler } = this;
    const { outcomes } = scheduler.calls.received;
    const startedAt = performance.now();
    const suspension = new JobSuspended(waits[0]!.name);
    const nextMove = scheduler.moves.next(MAX_BUSY_MS);
    scheduler.close(suspension);
    // No I/O completes in that time, so such a move is a reaction to the error.
    const hasReacted = await Promise.race([nextMove, afterMicrotasks()]);
    if (hasReacted || causesOf((await nextMove)?.thrown).includes(suspension) || port.signals.signal.aborted) return suspend();

    const problem = `the handler was busy outside of steps while ${listed(waits)} was pending, so that code runs again`;
    const advice = 'Race waits with ctx.race, or put that code into a step. A catch block must rethrow JobSuspended';
    warnOnce(port, 'busy handler', `${problem}. ${advice}`);
    await this.#saveMark(outcomes, busyMs(givenMs + performance.now() - startedAt));
    await port.call('stop', { message: problem, outcome: { verb: 'snooze', inMs: 0 } });
    return 'released';
  }
}

function busyMs(tookMs: number): number {
  return Math.min(Math.max(MIN_BUSY_MS, Math.ceil(BUSY_FACTOR * tookMs)), MAX_BUSY_MS);
}
