import { backoffDelayMs, hasCode, LIMITS, OrchdError } from '@orchd/storage/core';
import type { ExtendOutcome, SavedPage, StorageAdapter } from '@orchd/storage/core';
import { isUndecryptable, requireCapability } from '@orchd/storage/internal';
import { retryDelayMs } from '../../backoff/retry-delay.js';
import { isTransient, storageRetryMs } from '../../backoff/storage-retry.js';
import { savedError } from '../../handler/context-errors.js';
import { failureText } from '../../handler/failure-text.js';
import { HANDLER_OUTCOME } from '../../handler/handler-outcome.js';
import { checkCleanUp } from '../../handler/handler-options.js';
import { isLastAttempt } from '../../job/job.js';
import { mergeBackoff } from '../../job/job-request.js';
import { stringify } from '../../job/json-text.js';
import { stepFailureLine } from '../../handler/last-failure.js';
import { readFailure, type FinalFailure } from '../../workflow/saved/final-failure.js';
import { markChildrenActedOn } from '../../workflow/saved/no-retry.js';
import { listRepairs, repairLine } from '../../workflow/saved/repairs.js';
import { readCalls } from '../../workflow/saved/retry-from.js';
import { isReserved, RESERVED, STOPS_DESCENDANTS } from '../../workflow/saved/reserved.js';
import { retryLine } from '../../workflow/saved/retry-line.js';
import { firstSaved } from '../../workflow/saved/saved-values.js';
import { FORGOTTEN, readStep, stepKey, stepText, withoutRelease, type SavedAttempts } from '../../workflow/saved/step-format.js';
import type { StepPlace } from '../../workflow/saved/step-note.js';
import { inWords, jobLabel, jobLog } from '../../logging/log.js';
import type { ContextCallTable, Delivery, DeliveryHost, Outcome } from '../delivery.js';
import { leaseAfterDelay } from '../delivery-lease.js';
import { repeatIfForbidden } from '../held-calls.js';
import { assertVersion } from '../newer-jobs.js';
import { POLICY } from '../policy.js';
import type { PoolSettings } from '../pool-options.js';
import type { ChildBatch, DurableCalls, FailedAttempt, NoRoom } from '../../workflow/context-port.js';
import { asCleanUp } from '../settle/cancel-on-failure.js';
import type { Wait } from '../settle/settler.js';
import type { ChildStore } from './child-store.js';
import { forgetSteps } from './forget-steps.js';
import { StepPages } from '../step-pages.js';
import { stopDescendants } from './stop-descendants.js';
import { WaitCalls } from './wait-calls.js';

const WAIT_KINDS: readonly string[] = ['sleep', 'children', 'signal', 'attempts'];

/** The ways in which a call can finish its delivery. `WorkerLoop` implements them. */
interface Loop extends Pick<DeliveryHost, 'abandon'> {
  extended(delivery: Delivery, outcome: ExtendOutcome, sentAtMs: number): void;
  suspend(delivery: Delivery, outcome: Wait | Outcome): void;
}

/** Answers the `DurableCalls` in the main thread. */
export class DurableCallHandler {
  readonly #waits: WaitCalls;
  readonly calls: Pick<ContextCallTable, keyof DurableCalls> = {
    listSteps: (delivery, { cursor }) => this.#listSteps(delivery, cursor),
    armCleanUp: (delivery, { cancelOnFailure }) => this.#armCleanUp(delivery, cancelOnFailure),
    startCleanUp: (delivery, { cancelOnFailure }) => this.#startCleanUp(delivery, cancelOnFailure),
    startStep: (delivery, { name, timeoutMs, isNested }) => {
      delivery.times.stepStarted(name, isNested ? 0 : timeoutMs || Infinity);
      // A notice of the cancellation can be late, and no step may start once `cancel` has resolved (W5).
      return this.#confirmLease(delivery, delivery.signals.protectsSteps);
    },
    startLoop: async (delivery) => {
      delivery.times.awaitsCursor = true;
    },
    leaveStep: async (delivery, { name }) => {
      delivery.abandonIfInDoubt();
      const { times, signals } = delivery;
      times.stepFailed(name, signals.isDraining || signals.forSteps.aborted);
    },
    blameStep: async (delivery, { name }) => {
      delivery.times.culprit = name;
    },
    noteReplay: async (delivery, { note }) => {
      // A failed read must not replace the handler's error, and the timeline has the list too.
      const repairs = await readCalls(this.storage, delivery.job.id)
        .then((calls) => listRepairs(this.storage, { ...delivery.job, state: 'dead' }, calls))
        .catch(() => []);
      delivery.replayNote = [note, ...repairs.map(repairLine)].join('\n');
    },
    readStep: async (delivery, { key }) => {
      const first = await this.#retrying(delivery, () => firstSaved(this.storage, delivery.job.id, { of: 'steps', prefix: key }));
      return { text: first?.name === key && first.note !== FORGOTTEN ? first.text : null };
    },
    saveStep: async (delivery, { key, text, transaction, place }) => {
      delivery.times.saved(key);
      delivery.hasAdvanced ||= key.startsWith('step') || key.startsWith('cursor');
      if (delivery.cancelRequested && key.startsWith('cursor')) delivery.times.awaitsCursor = false;
      // A retry of the job has given the step new attempts, which have their own start.
      if (key.startsWith('attempts') && readStep(key, text).json === '') delivery.times.forget(key);
      if (transaction === undefined) return this.#save(delivery, key, text, place);
      // An error may have aborted the transaction, so this call is not repeated.
      assertActive(delivery);
      return this.storage.save(delivery.job, key, text, { transaction, note: delivery.times.note(key, place) });
    },
    failStep: async (delivery, attempt) => {
      if (delivery.abandonIfInDoubt()) assertActive(delivery);
      return this.#failStep(delivery, attempt);
    },
    isLastAttempt: async ({ job, handler, signals, failure }) =>
      handler.options.atMostOnce === true || (isLastAttempt(failure ? asCleanUp(job, failure) : job) && !signals.isDraining),
    stop: async (delivery, { message, outcome }) => {
      assertActive(delivery);
      this.loop.suspend(delivery, { kind: 'threw', error: Object.assign(new Error(message), { [HANDLER_OUTCOME]: outcome }) });
    },
    backOff: (delivery, request) => this.#backOff(delivery, request),
    look: (delivery, request) => this.#waits.look(delivery, request),
    suspend: async (delivery, request) => this.#suspend(delivery, this.#waits.release(delivery, request)),
    wake: (_, request) => this.#waits.wake(request),
    readWake: (delivery) => this.#waits.readWake(delivery),
    readSignal: (delivery, { seq }) => this.#waits.readSignal(delivery, seq),
    addChildren: (delivery, batch) => this.#addChildren(delivery, batch),
    actedOnChildren: (delivery, { name }) => this.#retrying(delivery, () => markChildrenActedOn(this.storage, delivery.job, name)),
    hasRetriedChildren: (delivery) => this.#retrying(delivery, () => this.children.hasRetried(delivery.job)),
    listChildren: (delivery, { name, cursor }) => this.#retrying(delivery, () => this.children.list(delivery.job, name, cursor)),
    readResult: async (delivery, { id }) => ({ text: await this.#retrying(delivery, () => this.children.result(delivery.job, id)) }),
  };

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly children: ChildStore,
    private readonly loop: Loop,
  ) {
    this.#waits = new WaitCalls(storage, children, (delivery, call) => this.#retrying(delivery, call));
  }

  /** Reads the version that the job needs, before its handler starts. */
  readAhead(delivery: Delivery): Promise<void> {
    const pages = (delivery.pages = new StepPages(this.storage, delivery.job));
    return this.#retrying(delivery, () => pages.readAhead());
  }

  async #listSteps(delivery: Delivery, cursor: string): Promise<DurableCalls['listSteps']['result']> {
    requireCapability(this.storage.capabilities, 'steps', 'step');
    const { times } = delivery;
    // Even a job with one start may have steps, because a retry resets its counters.
    const read = (): Promise<SavedPage> => (delivery.pages ??= new StepPages(this.storage, delivery.job)).next(cursor);
    const { values, nextCursor } = await this.#retrying(delivery, async () => {
      const stored = await read();
      assertVersion(delivery);
      return cursor === '' && (await forgetSteps(this.storage, delivery, stored)) ? read() : stored;
    }).catch((error: unknown) => this.#rethrow(delivery, error));
    const page = { values: values.filter(({ note }) => note !== FORGOTTEN), nextCursor };
    // The page is empty if another worker has finished and removed the job in the meantime.
    await this.#confirmLease(delivery);
    delivery.earlierWaits += page.values.filter(({ name }) => WAIT_KINDS.includes(readStep(name, '').kind)).length;
    times.load(page.values);
    return { page, facts: { now: times.now(), hasLargeSaves: this.storage.capabilities.largeSaves === true } };
  }

  /** The extension reports a cancellation that came before the value, and any later one finds the value (R41). */
  async #armCleanUp(delivery: Delivery, cancelOnFailure = false): Promise<void> {
    const { type, options } = delivery.handler;
    requireCapability(this.storage.capabilities, 'cleanUps', 'onCancel');
    // Only its thread or process knows that a module has `onCancel`.
    if (!options.onCancel) checkCleanUp(type, options);
    if (cancelOnFailure) {
      delivery.workflow = { ...delivery.workflow, cancelOnFailure };
      await this.#resumeFailure(delivery);
    }
    await this.#save(delivery, RESERVED.cleanUp, cancelOnFailure && delivery.job.group ? STOPS_DESCENDANTS : '');
    await this.#retrying(delivery, () => this.#renewLease(delivery));
    delivery.signals.signal.throwIfAborted();
    delivery.signals.protectSteps();
  }

  /** Fails the delivery if an earlier one has saved a final failure, and was killed before it could cancel the job. */
  async #resumeFailure(delivery: Delivery): Promise<void> {
    if (delivery.job.epoch === 1) return;
    delivery.failure = await this.#retrying(delivery, () => readFailure(this.storage, delivery.job.id));
    if (!delivery.failure?.error) return;
    assertActive(delivery);
    const error = new Error(delivery.failure.error.message);
    this.loop.suspend(delivery, { kind: 'threw', error });
    throw error;
  }

  /** With `cancelOnFailure`, no descendant may still be doing the work that `onCancel` is about to undo. */
  async #startCleanUp(delivery: Delivery, cancelOnFailure = false): Promise<DurableCalls['startCleanUp']['result']> {
    const { job } = delivery;
    await this.calls.actedOnChildren(delivery, {});
    const failure = (await this.#retrying(delivery, () => readFailure(this.storage, job.id))) ?? (cancelOnFailure ? {} : undefined);
    if (!failure) return { attempt: job.attempts + 1 };
    delivery.failure = failure;
    if (!failure.stopped) {
      if (await this.#waitForDescendants(delivery, { since: delivery.times.now(), ...failure })) return null;
      delivery.failure = { ...failure, stopped: true };
      await this.#save(delivery, RESERVED.failure, stringify(delivery.failure));
    }
    return { failure: failure.error, attempt: asCleanUp(job, failure).attempts + 1 };
  }

  /** Resolves with true if the job is now waiting. It frees its worker, which a descendant may need for its own clean-up. */
  async #waitForDescendants(delivery: Delivery, failure: FinalFailure & { since: number }): Promise<boolean> {
    const onPage = (): void => {
      assertActive(delivery);
      delivery.heartbeat();
    };
    const stop = (): ReturnType<typeof stopDescendants> =>
      this.#renewLease(delivery).then(() => stopDescendants(this.storage, this.settings.events, delivery.job, onPage));
    const open = await this.#retrying(delivery, () => repeatIfForbidden(stop));
    if (open === null) return false;
    assertActive(delivery);
    const { minPollMs, maxPollMs } = POLICY.cleanUp;
    const inMs = Math.min(Math.max(Math.ceil(delivery.times.now() - failure.since), minPollMs), maxPollMs);
    // A deeper descendant may need the job's slot for its own clean-up, although no child is open.
    const release = open === 'children' ? { inMs, forChildren: true } : { inMs, forOthers: true };
    this.loop.suspend(delivery, { key: RESERVED.failure, text: stringify(failure), release });
    return true;
  }

  #failStep(delivery: Delivery, attempt: FailedAttempt): SavedAttempts {
    const {
      job,
      handler: { options },
    } = delivery;
    const fallback = options.atMostOnce ? 1 : (this.settings.steps?.maxAttempts ?? job.maxAttempts);
    const { name, failed, error, text, maxAttempts = options.steps?.maxAttempts ?? fallback } = attempt;
    const step = { name, attempt: failed, maxAttempts, final: attempt.isDiscarded || failed >= maxAttempts };
    const thrown = attempt.thrown ?? Object.assign(savedError(error), { stack: attempt.stack ?? text });
    delivery.progress.log(stepFailureLine(step, text));
    delivery.onStepFailed?.(step, thrown);
    if (!attempt.isPlain) this.settings.deliveryEvents.emit({ kind: 'stepFailed', job, step, text, thrown });
    const state = { failed, maxAttempts, error, failedAt: delivery.times.now(), ...(text !== error.message && { text }) };
    if (step.final)
      return { ...state, final: true, starts: job.starts, epoch: job.epoch, ...(attempt.isDeliberate && { deliberate: true }) };
    return { ...state, until: state.failedAt + this.#backoffMs(delivery, attempt) };
  }

  /** A step takes the backoff of its call, of the handler's `steps`, of the pool's `steps` or of its job, in that order. */
  #backoffMs({ job, handler: { options } }: Delivery, { failed, error, thrown, backoff: own }: FailedAttempt): number {
    const { random, deliveryEvents } = this.settings;
    const backoff = own ?? options.steps?.backoff ?? this.settings.steps?.backoff;
    const asJob = { ...job, attempts: failed - 1, backoff: mergeBackoff(backoff, job.backoff) };
    const errorOf = (): Error => (thrown instanceof Error ? thrown : savedError(error));
    try {
      return retryDelayMs(asJob, backoff ?? options.backoff ?? {}, errorOf, random);
    } catch (failure) {
      deliveryEvents.emitLoss(job, `a step's backoff.delayMs failed, so the default applies: ${failureText(failure, LIMITS.logLine)}`);
      return backoffDelayMs(asJob.backoff, failed, random);
    }
  }

  /** Unless it is forced to, it asks the storage only if the lease could have expired, for example because the process was frozen. */
  async #confirmLease(delivery: Delivery, force = false): Promise<void> {
    const { clock, leaseMs } = this.settings;
    const { lease, gate } = delivery;
    const renew = (forMs?: number | null): Promise<void> => this.#retrying(delivery, () => this.#renewLease(delivery, forMs ?? leaseMs));
    assertActive(delivery);
    if (force || lease.isStaleForStep(gate?.stalls)) {
      const sentAtMs = clock.monoMs();
      await renew();
      // A second late answer is accepted, or a slow storage would stop every workflow. The longer lease usually covers it.
      if (gate && lease.isStaleForStep(gate.stalls)) {
        lease.setProlonged(true);
        await renew(leaseAfterDelay(clock.monoMs() - sentAtMs, leaseMs)).finally(() => lease.setProlonged(false));
      }
    }
    while (lease.isInDoubt) await renew();
    lease.allowStep();
  }

  /** Throws if the lease is lost, or if the job was cancelled and has no clean-up. */
  async #renewLease(delivery: Delivery, leaseMs = this.settings.leaseMs): Promise<void> {
    const sentAtMs = this.settings.clock.monoMs();
    const [lease] = await this.storage.extend([{ lease: delivery.job }], leaseMs);
    this.loop.extended(delivery, lease!, sentAtMs);
    delivery.signals.forSteps.throwIfAborted();
  }

  async #save(delivery: Delivery, key: string, text: string, place?: StepPlace): Promise<void> {
    const note = isReserved(key) ? undefined : delivery.times.note(key, place);
    const write = { key, send: (): Promise<void> => this.storage.save(delivery.job, key, text, { note }) };
    const { saving } = delivery.times;
    assertActive(delivery);
    saving.add(write);
    try {
      await this.#retrying(delivery, write.send);
      saving.delete(write);
    } catch (error) {
      // This comes first, because abandoning the delivery sends the remaining values again.
      saving.delete(write);
      this.#rethrow(delivery, error);
    }
  }

  /** A lost lease is not the handler's failure. Its signal fires, and nothing more is stored for this delivery. */
  #rethrow(delivery: Delivery, error: unknown): never {
    if (hasCode(error, 'lease_lost') && !delivery.isCompleted) this.loop.abandon(delivery, 'lease_lost');
    throw error;
  }

  async #addChildren(delivery: Delivery, batch: ChildBatch): Promise<NoRoom | null> {
    requireCapability(this.storage.capabilities, 'children', 'children');
    delivery.times.startOnce(stepKey('children', batch.name));
    // Reading a stream can have side effects, which an `atMostOnce` job must not repeat.
    const keepsWorker = batch.isStreamed && delivery.handler.options.atMostOnce === true;
    return this.#retrying(delivery, async () => {
      // The lease keeper learns of a cancellation only every few seconds, and `cancel` would miss the children added in that time.
      await this.#renewLease(delivery);
      delivery.signals.signal.throwIfAborted();
      try {
        await this.children.add(delivery.job, batch);
        return null;
      } catch (error) {
        if (keepsWorker || !hasCode(error, 'storage_full')) throw error;
        return this.#reportNoRoom(delivery, error);
      }
    });
  }

  /** Only other jobs can make room, by finishing, and they need the parent's worker for that. */
  async #reportNoRoom({ job, progress, earlierWaits }: Delivery, error: unknown): Promise<NoRoom> {
    const wait = await this.children.waitForRoom(job);
    const { deliveryEvents, random } = this.settings;
    const problem = 'is delayed until the storage has room for its children';
    const line = `the job ${problem}`;
    if (!job.log.includes(line)) progress.log(line);
    deliveryEvents.emit({ kind: 'warning', job, topic: 'storage full', message: `${jobLabel(job)} ${problem}: ${inWords(error)}` });
    return { retryInMs: backoffDelayMs(POLICY.noRoomBackoff, Math.max(0, job.releases - earlierWaits) + 1, random), wait };
  }

  async #backOff(delivery: Delivery, { name, state, others }: DurableCalls['backOff']['argument']): Promise<boolean> {
    const wait = { kind: 'attempts', name, ms: 0, state } as const;
    const [status] = await this.#waits.look(delivery, { waits: [wait], signals: [] });
    const { at, until } = status!;
    if (at === undefined) {
      const backoff = { ...wait, state: { ...state, until, isOpen: others.waits.length > 0 || undefined } };
      // The release is recorded in the backoff, which "run now" stops, and in an earlier wait, which a new `runAt` moves.
      const own = this.#waits.release(delivery, { waits: [backoff], signals: [] });
      const earliest = this.#waits.release(delivery, { ...others, waits: [backoff, ...others.waits] });
      if (earliest.key !== own.key) await this.#save(delivery, earliest.key, earliest.text);
      delivery.progress.log(retryLine(delivery.job.epoch, name, state));
      this.#suspend(delivery, { ...own, release: earliest.release });
    } else if (until !== state.until) {
      await this.#save(delivery, stepKey('attempts', name), stepText(name, stringify({ ...withoutRelease(state), until })));
    }
    return at === undefined;
  }

  #suspend(delivery: Delivery, wait: Wait): void {
    assertActive(delivery);
    this.loop.suspend(delivery, wait);
  }

  /** Repeats a call after transient errors for as long as the delivery lasts, because failing would repeat a step that has already run. */
  async #retrying<T>(delivery: Delivery, call: () => Promise<T>): Promise<T> {
    const { clock, random, log } = this.settings;
    for (let failures = 1; ; failures++) {
      assertActive(delivery);
      try {
        return await call();
      } catch (error) {
        if (isUndecryptable(error)) throw delivery.markUnrunnable(error);
        if (!isTransient(error)) throw error;
        if (failures === 1)
          jobLog(log, delivery.job).warn(`cannot access the steps of job ${delivery.job.id}, trying again: ${inWords(error)}`);
      }
      await new Promise<void>((resolve) => clock.setTimer(storageRetryMs(failures, random), resolve));
    }
  }
}

function assertActive({ isActive, job }: Delivery): void {
  if (!isActive) throw new OrchdError('lease_lost', `this delivery of job ${job.id} has finished`);
}
