// The promises of the manual, as checks of a ledger. A check yields one case for each time that its promise applied, and skips whatever
// the manual allows. It must hold for any timing, so it compares epochs and positions in the ledger, and trusts only saved work: a worker
// that has lost its lease can record anything at any later time.
import type { JobGroup } from 'orchd';
import { EXPIRE_AFTER_MS, KINDS, QUOTA, SHIP_ATTEMPTS } from './jobs.js';
import { ANY_CHANGE, type Call, type Entry, type Ledger, type Seen, type Verb, type Work } from './ledger.js';
import { HOUR_MS, isFinished, isParked } from './operator.js';

type Case = readonly [isKept: boolean, ...jobs: string[]];

/** A storage and a worker can round the same time differently. */
const ROUNDING_MS = 50;

export const PROMISES: Record<string, (ledger: Ledger) => Iterable<Case>> = {
  *'Every job finishes'(ledger) {
    for (const end of ledger.all('ended')) yield [isFinished(end), end.job];
  },

  *'A job disappears only if it is deleted, removes itself or exceeds the limits of its own queue, and is done only if its handler has returned'(
    ledger,
  ) {
    for (const job of new Set(ledger.confirmed('enqueue').flatMap(({ jobs }) => jobs))) {
      const [end] = ledger.all('ended', job);
      const hasReturned = ledger.all('stopped', job).some(({ error }) => error === undefined);
      if (!end && job.startsWith('noise-')) continue;
      if (!end && job.startsWith('lookup-') && ledger.all('stopped', job).length > 0) continue;
      if (!end || end.state === 'done') yield [hasReturned || (!end && isChanged(ledger, job, ['delete'])), job];
    }
  },

  *'A job is done only if a run has finished its work'(ledger) {
    for (const { job, state } of ledger.all('ended')) {
      if (job.startsWith('scan-') && state === 'done') yield [ledger.all('scanned', job).some(({ isComplete }) => isComplete), job];
    }
  },

  *'An outage of all workers repeats only the jobs whose handlers it has stopped'(ledger) {
    for (const { job, epoch, startedAt, by, payload } of ledger.all('started')) {
      const scanned = ledger.all('scanned', job).find((run) => run.epoch === epoch);
      if (payload.type !== 'scan' || scanned?.isComplete === false) continue;
      const repeat = ledger.all('started', job).find((start) => start.epoch > epoch);
      // A lease is at risk from the claim until the ack, which is longer than the handler runs.
      const end = repeat ?? scanned;
      if (!end || ledger.all('disrupted').findLast(({ seq }) => seq < end.seq)!.how !== 'blackout') continue;
      // The proxy in front of the storage runs in the operator's process.
      const stalls = ledger.all('stalled').filter((stall) => stall.by === by || stall.by === 'operator');
      if (!stalls.some(({ at, ms }) => startedAt < at && at - ms < end.at)) yield [repeat === undefined, job];
    }
  },

  *'A job with removeOnDone keeps no payload'(ledger) {
    for (const end of ledger.all('ended')) if (end.state === 'done' && end.removeOnDone) yield [end.emptied === true, end.job];
  },

  *'A job that removes itself is gone, whatever has happened to its wait'(ledger) {
    for (const { job } of ledger.all('waited')) {
      const state = ledger.all('ended', job)[0]?.state;
      // Only lookups have `removeOnDead`.
      yield [state !== 'done' && (state !== 'dead' || !job.startsWith('lookup-')), job];
    }
  },

  *'A cancelled job stays cancelled until it is retried'(ledger) {
    for (const job of ledger.confirmed('cancel').flatMap(({ jobs, spreads }) => (spreads ? [] : jobs))) {
      const [end] = ledger.all('ended', job);
      if (end && !isChanged(ledger, job, ['retry', 'delete'])) yield [isCancelled(end), job];
    }
  },

  *'A started job with onCancel is never done or removed after a cancellation, even if it is retried'(ledger) {
    for (const { job } of cleanUpRequests(ledger)) {
      const [end] = ledger.all('ended', job);
      if (!mayBeSkipped(ledger, job)) yield [end !== undefined && isCancelled(end) && !end.emptied, job];
    }
  },

  *'A started job with onCancel is cancelled only after its clean-up'(ledger) {
    for (const { job, state, seq } of ledger.all('ended')) if (state === 'cancelled') yield* cleanedUpBefore(ledger, job, seq);
  },

  *'A caller learns of a cancellation only after the clean-up'(ledger) {
    for (const { job, state, seq } of ledger.all('waited')) if (state === 'cancelled') yield* cleanedUpBefore(ledger, job, seq);
  },

  *'A parent learns of a cancellation only after the clean-up'(ledger) {
    for (const { outcomes, seq } of ledger.all('outcomesRead')) {
      for (const { id, state } of outcomes) if (state === 'cancelled') yield* cleanedUpBefore(ledger, id, seq);
    }
  },

  *'A step that is running at a cancellation is the last one of its handler'(ledger) {
    for (const { job, answered } of cleanUpRequests(ledger)) {
      for (const { step, seq, epoch } of ledger.all('stepStopped', job)) {
        if (step !== 'deposit' || seq < answered || mayBeSkipped(ledger, job)) continue;
        yield [!ledger.all('stepStarted', job).some((next) => next.step === 'hand over' && next.epoch === epoch), job];
      }
    }
  },

  *'A clean-up gets the value of a step that was running at the cancellation'(ledger) {
    for (const { job, seq, depositSavedBy } of ledger.all('released')) {
      const deposit = ledger.all('stepStopped', job).findLast(({ step }) => step === 'deposit');
      const hasLostLease = ledger.all('cleaning', job).some(({ requeues }) => requeues > 0) || isChanged(ledger, job, ['retry'], seq);
      if (!deposit || hasLostLease || isDisrupted(ledger, ledger.all('started', job)[0]!.seq, seq)) continue;
      if (isChanged(ledger, job, ['cancel'], deposit.seq)) yield [depositSavedBy === deposit.epoch, job];
    }
  },

  *'A retry continues a clean-up, and never runs the handler again'(ledger) {
    for (const { job, epoch } of ledger.all('cleaning')) {
      if (ledger.calls.some((call) => call.verb === 'retry' && call.job === job)) yield [!hasStartedAfter(ledger, job, epoch), job];
    }
  },

  *'A forced cancellation skips the rest of the clean-up'(ledger) {
    for (const { job, epoch, force } of cleanUpRequests(ledger)) {
      if (force && !isChanged(ledger, job, ['retry', 'delete']))
        yield [ledger.all('cleaning', job).every((each) => each.epoch <= epoch!), job];
    }
  },

  *'A deleted job is gone and does no more work'(ledger) {
    for (const { jobs, answered } of ledger.confirmed('delete')) {
      for (const job of jobs) {
        // A parent that repeats `ctx.children` after a lost response can create a child again.
        if (!isChanged(ledger, job, ['enqueue'])) continue;
        yield [ledger.all('ended', job).length === 0 && !ledger.work.some((work) => work.job === job && work.to > answered), job];
      }
    }
  },

  *'Later deliveries get an updated payload'(ledger) {
    for (const { job, epoch } of ledger.confirmed('update')) {
      // A debounced request can replace the payload again.
      const later = ledger.all('started', job).filter((start) => start.epoch > epoch! && start.payload.type !== 'document');
      for (const { payload } of later) yield [payload.isUpdated === true, job!];
    }
  },

  *'A saved step never runs again'(ledger) {
    for (const { job, step, epoch } of ledger.work) {
      if (hasStartedAfter(ledger, job, epoch)) yield [!hasRunAfter(ledger, job, step, epoch), job];
    }
  },

  *'A caught failure stays failed'(ledger) {
    for (const { job, step, failedIn } of ledger.all('fellBack')) {
      if (hasStartedAfter(ledger, job, failedIn)) yield [!hasRunAfter(ledger, job, step, failedIn), job];
    }
  },

  *'A handler sees the failure of a step with attempts only after the last one'(ledger) {
    for (const { job, attempt } of ledger.all('caught')) yield [attempt === SHIP_ATTEMPTS, job];
  },

  *'No job both undoes a step and completes it'(ledger) {
    for (const { job, step, epoch } of ledger.all('stepStarted')) {
      if (step !== 'refund' || !hasStartedAfter(ledger, job, epoch)) continue;
      const isShipped = ledger.all('stepSaved', job).some((saved) => saved.step === 'ship');
      yield [!isShipped && !hasRunAfter(ledger, job, 'ship', epoch), job];
    }
  },

  *'A race has the same winner in every delivery'(ledger) {
    for (const { job, epoch, winner } of ledger.all('raced')) {
      const [first] = ledger.all('raced', job);
      if (first!.epoch !== epoch) yield [first!.winner === winner, job];
    }
  },

  *'A job resumes at its saved cursor'(ledger) {
    for (const { job, epoch, cursor } of ledger.all('cursorRead')) {
      const earlier = ledger.all('cursorSaved', job).filter((saved) => saved.epoch < epoch);
      if (earlier.length > 0) yield [earlier.every((saved) => saved.cursor <= cursor), job];
    }
  },

  *'A sleep lasts its time unless the job is run now'(ledger) {
    for (const { job, at, seq } of ledger.all('woke')) {
      if (isWaitChanged(ledger, job, seq)) continue;
      yield [ledger.all('sleeps', job).some(({ until }) => until <= at + ROUNDING_MS), job];
    }
  },

  *'A parent continues only when all of its children have finished'(ledger) {
    for (const { job, seq, outcomes, children } of summaries(ledger)) {
      // A parent that is already running cannot know that a child is being retried. Its later deliveries replay what it saw (W2).
      const open = (list: typeof outcomes) => JSON.stringify(list.filter((outcome) => !isFinished(outcome)));
      const reads = ledger.all('outcomesRead', job);
      const { epoch } = reads.find((read) => read.seq === seq || (!outcomes.every(isFinished) && open(read.outcomes) === open(outcomes)))!;
      const started = ledger.all('started', job).find((start) => start.epoch === epoch)!.seq;
      const retries = outcomes.flatMap(({ id }) => ledger.changes(id, ['retry'], seq));
      if (isWaitChanged(ledger, job, seq) || retries.some(({ outcome, answered }) => outcome !== 'ok' || answered > started)) continue;
      yield [outcomes.length === children.length && outcomes.every(isFinished), job, ...outcomes.map(({ id }) => id)];
    }
  },

  *'The result of a child reaches its parent at any size'(ledger) {
    for (const { job, seq, outcomes } of summaries(ledger)) {
      for (const { id, state, resultLength } of outcomes) {
        if (state !== 'done' || isChanged(ledger, id, ['delete'], seq)) continue;
        yield [resultLength === ledger.all('started', id)[0]?.payload.children![0]!.resultLength, job, id];
      }
    }
  },

  *'A group never runs more jobs than its limit'(ledger) {
    const grouped = ledger.work.filter(({ group }) => group);
    for (const { group, from } of grouped) {
      const running = grouped.filter((work) => work.group!.key === group!.key && work.from <= from && from < work.to);
      const limit = highestLimit(ledger, group!, from);
      if (running.length >= limit) yield [running.length === limit, ...running.map(({ job }) => job)];
    }
  },

  *'A group with keepSlot never has more workflows in progress than its limit'(ledger) {
    // A job that was dead or cancelled has given up its slot until its retry.
    const tasks = ledger.work.flatMap((submit) => {
      const fetch = submit.step === 'submit' && ledger.work.find(({ job, step }) => job === submit.job && step === 'fetch');
      return fetch && !isChanged(ledger, submit.job, ['retry']) ? [{ ...submit, to: fetch.to }] : [];
    });
    for (const { group, from } of tasks) {
      const open = tasks.filter((task) => task.group!.key === group!.key && task.from <= from && from < task.to);
      const limit = highestLimit(ledger, group!, from);
      if (open.length >= limit) yield [open.length === limit, ...open.map(({ job }) => job)];
    }
  },

  *'A rated group starts at most 2 * jobs + limit jobs in any period'(ledger) {
    const { limit, rate } = QUOTA;
    for (const [key, starts] of ratedStarts(ledger)) {
      if (isResumed(ledger, key)) continue;
      for (const { startedAt: from } of starts) {
        const inPeriod = starts.filter(({ startedAt }) => from <= startedAt && startedAt < from + rate.perMs - ROUNDING_MS);
        yield [inPeriod.length <= 2 * rate.jobs + limit, ...inPeriod.map(({ job }) => job)];
      }
    }
  },

  *'A paused group starts only the jobs that already have a slot'(ledger) {
    const starts = ratedStarts(ledger);
    for (const { group, at, until } of ledger.confirmed('pauseGroup')) {
      if (isResumed(ledger, group!)) continue;
      const inPause = starts.get(group!)?.filter(({ startedAt }) => at + ROUNDING_MS < startedAt && startedAt < until! - ROUNDING_MS) ?? [];
      const jobs = inPause.map(({ job }) => job);
      yield [jobs.length <= QUOTA.limit && new Set(jobs).size === jobs.length, ...jobs];
    }
  },

  *'A wait for a signal has one outcome, and no two waits take the same signal'(ledger) {
    for (const { job, wait, vote } of ledger.all('signalled')) {
      const isConsistent = (other: { wait: number; vote: number | null }): boolean =>
        other.wait === wait ? other.vote === vote : vote === null || other.vote !== vote;
      yield [ledger.all('signalled', job).every(isConsistent), job];
    }
  },

  *'Waits take the signals of their name in order, and skip none'(ledger) {
    for (const { job, wait, vote } of ledger.all('signalled')) {
      if (vote === null) continue;
      const calls = ledger.calls.filter((call) => call.job === job && call.vote !== undefined && call.outcome !== 'rejected');
      const sent = calls.find((call) => call.vote === vote)?.sent;
      const older = calls.filter((call) => call.outcome === 'ok' && call.answered < sent!);
      const isTaken = (call: Call): boolean => ledger.all('signalled', job).some((other) => other.wait < wait && other.vote === call.vote);
      yield [sent !== undefined && older.every(isTaken), job];
    }
  },

  *'A handler never receives an invalid signal'(ledger) {
    const invalid = ledger.calls.filter(({ isInvalid, outcome }) => isInvalid && outcome !== 'rejected');
    for (const { job, seq, vote } of ledger.all('signalled')) {
      if (invalid.some((call) => call.job === job && call.sent < seq)) yield [vote === null || (typeof vote === 'number' && vote > 0), job];
    }
  },

  *'A wait for a signal lasts until its timeout unless the job is run now'(ledger) {
    for (const { job, seq, vote } of ledger.all('signalled')) {
      const isLong = ledger.all('started', job)[0]!.payload.timeoutMs === HOUR_MS;
      if (isLong && !isWaitChanged(ledger, job, seq)) yield [vote !== null, job];
    }
  },

  *'A group of 1 keeps its order through sleeps and backoffs'(ledger) {
    const isAccepted = (job: string): boolean => ledger.changes(job, ['enqueue'])[0]?.outcome === 'ok';
    for (const [earlier, later] of successors(ledger, 'message', ['retry', 'update', 'reschedule', 'prioritize'])) {
      if (isAccepted(earlier.job) && isAccepted(later.job)) yield [earlier.payload.serial < later.payload.serial, earlier.job, later.job];
    }
  },

  'Jobs with the same unique key never overlap': (ledger) => withoutOverlap(ledger, 'export'),

  'Debounced jobs never overlap': (ledger) => withoutOverlap(ledger, 'document'),

  *'The last edit wins'(ledger) {
    const edits = ledger.calls.filter(({ payload }) => payload?.type === 'document');
    for (const key of new Set(edits.map(({ payload }) => payload!.key))) {
      const calls = edits.filter(({ payload }) => payload!.key === key);
      const jobs = [...new Set(calls.flatMap((call) => call.jobs))];
      const isSpoiled = (job: string): boolean => isChanged(ledger, job, ANY_CHANGE) || ledger.all('ended', job)[0]?.state === 'dead';
      if (calls.some(({ outcome }) => outcome !== 'ok') || jobs.some(isSpoiled)) continue;
      const published = ledger.work.findLast(({ step, payload }) => step === 'publish' && payload.key === key);
      yield [published?.payload.serial === calls.at(-1)!.payload!.serial, ...jobs];
    }
  },

  *'A job with atMostOnce starts once, and once more for each retry'(ledger) {
    const starts = ledger.all('started').filter(({ payload }) => payload.type === 'payment');
    for (const { job, seq, payload } of starts) {
      const soFar = starts.filter((start) => start.payload.serial === payload.serial && start.seq <= seq);
      yield [soFar.length <= 1 + ledger.changes(job, ['retry'], seq).length, ...soFar.map((start) => start.job)];
    }
  },

  *'A caller gets the outcome of its own job, even if the job removes itself'(ledger) {
    for (const { job, serial, isPlain, result, code } of ledger.all('waited')) {
      if (code === undefined) yield [result === serial, job];
      if (code === 'already_finished')
        yield [isChanged(ledger, job, ['cancel']) || ledger.all('stopped', job).some(({ error }) => error), job];
      if (code === 'not_found' && (!isPlain || isWaitKnown(ledger, job))) yield [isChanged(ledger, job, ['delete']), job];
    }
  },

  *'A job expires only before its first run'(ledger) {
    for (const { job, state, isExpired } of ledger.all('ended')) {
      if (isExpired) yield [state === 'cancelled' && ledger.all('started', job).length === 0, job];
    }
  },

  *'A job that is too late never starts, unless it has expired and is retried'(ledger) {
    for (const { job, epoch, seq, starts, requeues, payload, waitedMs, hasExpired } of ledger.all('started')) {
      if (payload.type !== 'code' || hasExpired || ledger.all('started', job).some((start) => start.epoch < epoch)) continue;
      // A worker can be lost, or its job cancelled, after it has stored that the job starts and before it calls the handler.
      const isLost =
        (starts > 1 || isChanged(ledger, job, ['retry'])) && isDisrupted(ledger, ledger.changes(job, ['enqueue'])[0]?.sent ?? 0, seq);
      const wasCancelled = ledger.changes(job, ['cancel'], seq).some((call) => call.epoch !== 0);
      if (requeues === 0 && !isLost && !wasCancelled) yield [waitedMs <= EXPIRE_AFTER_MS, job];
    }
  },

  *'Children inherit the tenant of their parent'(ledger) {
    for (const { job, outcomes } of summaries(ledger)) {
      const { tenant } = ledger.all('started', job)[0]!;
      for (const { id } of outcomes) for (const start of ledger.all('started', id)) yield [start.tenant === tenant, job, id];
    }
  },

  *'untilEmpty waits for retries and for the jobs of a lost worker'(ledger) {
    for (const seen of ledger.all('seenWhenEmpty')) {
      const isPlain = seen.type === 'import' && ledger.changes(seen.job, ['enqueue'])[0]?.outcome === 'ok';
      if (isPlain && !isChanged(ledger, seen.job, ANY_CHANGE)) yield [isFinished(seen), seen.job];
    }
  },

  *'The death of a job whose worker was lost is announced'(ledger) {
    // A real process can be killed just before its listener runs, so only simulated processes record announcements.
    if (ledger.all('announced').length === 0) return;
    for (const { job, state, errorCode } of ledger.all('ended')) {
      if (state === 'dead' && errorCode === 'lease_expired') yield [ledger.all('announced', job).length > 0, job];
    }
  },

  *'A purge or a bulk cancel never wakes a parent that it covers'(ledger) {
    for (const call of bulkCalls(ledger, 'cancel', 'delete')) {
      for (const [parent, child] of blockedParents(call)) {
        const woken = ledger.all('started', parent.id).find(({ epoch }) => epoch > parent.epoch);
        if (isOnlyChange(ledger, call, [parent, child], woken?.seq)) yield [!woken, parent.id, child.id];
      }
    }
  },

  *'A purge by age spares jobs that are not yet due, and the open children of a parent that it leaves'(ledger) {
    for (const call of bulkCalls(ledger, 'delete').filter(({ bulk }) => bulk!.olderThanMs !== undefined)) {
      const spared = call.bulk!.before.filter(isParked).map((job) => [job]);
      for (const [parent, child] of blockedParents(call)) {
        // A child that has started may have finished before the purge reached it.
        const isOpen = (job: Seen): boolean => job.parent === parent.id && !isFinished(job) && ledger.all('started', job.id).length === 0;
        spared.push(...[parent, ...call.bulk!.before.filter(isOpen)].map((job) => [job, parent, child]));
      }
      for (const jobs of spared) if (isOnlyChange(ledger, call, jobs, call.answered)) yield [!call.jobs.includes(jobs[0]!.id), jobs[0]!.id];
    }
  },

  *'A bulk "run now" leaves jobs alone that sleep or wait for a signal'(ledger) {
    for (const call of bulkCalls(ledger, 'run')) {
      for (const job of call.bulk!.before.filter(isParked)) {
        const isAsleep = job.waitsFor === 'signal' || ledger.all('sleeps', job.id).length > 0;
        if (isAsleep && isOnlyChange(ledger, call, [job], call.answered)) yield [!call.jobs.includes(job.id), job.id];
      }
    }
  },
};

function isChanged(ledger: Ledger, job: string, verbs: readonly Verb[], before?: number): boolean {
  return ledger.changes(job, verbs, before).length > 0;
}

/** A cancelled job is dead instead if its clean-up has failed for good. */
function isCancelled({ state, cleanUp }: Seen): boolean {
  return state === 'cancelled' || (state === 'dead' && cleanUp === 'started');
}

/** Whether a handler with `onCancel` had started the job before the position `before`. */
function needsCleanUp(ledger: Ledger, job: string, before: number): boolean {
  return ledger.all('started', job).some(({ seq, payload }) => seq < before && KINDS[payload.type]!.onCancel !== undefined);
}

/** The confirmed cancellations of single jobs that needed a clean-up. */
function cleanUpRequests(ledger: Ledger): (Call & { job: string })[] {
  return ledger
    .confirmed('cancel')
    .flatMap(({ job, ...call }) => (job !== undefined && !call.spreads && needsCleanUp(ledger, job, call.sent) ? { ...call, job } : []));
}

/** Whether an operator may have skipped the job's clean-up. */
function mayBeSkipped(ledger: Ledger, job: string): boolean {
  return ledger.changes(job, ['cancel', 'delete']).some(({ verb, force }) => verb === 'delete' || force);
}

/** Checks a job that was reported as cancelled at the position `seq`. If a retry precedes its first start, the report can be older than both. */
function* cleanedUpBefore(ledger: Ledger, job: string, seq: number): Iterable<Case> {
  if (!needsCleanUp(ledger, job, seq) || mayBeSkipped(ledger, job)) return;
  if (isChanged(ledger, job, ['retry'], ledger.all('started', job)[0]!.seq)) return;
  yield [ledger.all('cleanedUp', job).some((done) => done.seq < seq), job];
}

/** Whether no other call can have changed the jobs before the position `before`. */
function isOnlyChange(ledger: Ledger, call: Call, jobs: readonly Seen[], before?: number): boolean {
  const isOnly = ({ id }: Seen): boolean => ledger.changes(id, ANY_CHANGE, before).every((change) => change === call);
  return jobs.every((job) => isOnly(job) && !mayBeWoken(ledger, job, before));
}

/** Whether a vote may have arrived since the job was seen waiting for one. It cannot if it was confirmed before that delivery started. */
function mayBeWoken(ledger: Ledger, { id, epoch, waitsFor }: Seen, before?: number): boolean {
  if (waitsFor !== 'signal') return false;
  const startedAt = ledger.all('started', id).find((start) => start.epoch === epoch)?.seq ?? 0;
  return ledger
    .changes(id, ['signal'], before)
    .some(({ vote, outcome, answered }) => vote !== undefined && (outcome === 'unknown' || answered > startedAt));
}

/** Whether an operator may have stopped or moved a wait of the job. A rejected call counts only if it could not take its change back in time. */
function isWaitChanged(ledger: Ledger, job: string, before: number): boolean {
  const verbs: Verb[] = ['run', 'reschedule'];
  const isOvertaken = ({ sent, answered }: Call): boolean =>
    ledger.all('started', job).some(({ seq }) => sent < seq && seq < answered) || isDisrupted(ledger, sent, answered);
  const calls = ledger.calls.filter((call) => call.job === job && verbs.includes(call.verb) && call.sent < before);
  return isChanged(ledger, job, verbs, before) || calls.some(isOvertaken);
}

/** Whether each worker that ran the job knew of the wait by the time that the handler stopped. */
function isWaitKnown(ledger: Ledger, job: string): boolean {
  return ledger
    .all('stopped', job)
    .every(({ by, seq }) => ledger.all('learnedOfWait', job).some((wait) => wait.by === by && wait.seq < seq));
}

/** Whether a disruption was in progress at any time between the two positions. */
function isDisrupted(ledger: Ledger, from: number, to: number): boolean {
  return ledger.all('disrupted').some(({ seq }, i) => seq < to && ledger.all('recovered')[i]!.seq > from);
}

function hasStartedAfter(ledger: Ledger, job: string, epoch: number): boolean {
  return ledger.all('started', job).some((start) => start.epoch > epoch);
}

function hasRunAfter(ledger: Ledger, job: string, step: string, epoch: number): boolean {
  return ledger.all('stepStarted', job).some((run) => run.step === step && run.epoch > epoch);
}

/** The outcomes that parents have read while they held their leases, with the children that they requested. */
function summaries(ledger: Ledger) {
  return ledger.work
    .filter(({ step }) => step === 'summary')
    .map(({ job, epoch, payload }) => ({
      ...ledger.all('outcomesRead', job).find((read) => read.epoch === epoch)!,
      children: payload.children!,
    }));
}

/** Yields each change from one job to another among the steps of one key. It ignores the jobs that these verbs may have changed. */
function* successors(ledger: Ledger, type: string, exempt: readonly Verb[]): Iterable<[Work, Work]> {
  const latest = new Map<string | undefined, Work>();
  for (const work of ledger.work) {
    if (work.payload.type !== type || isChanged(ledger, work.job, exempt)) continue;
    const previous = latest.get(work.payload.key);
    latest.set(work.payload.key, work);
    if (previous && previous.job !== work.job) yield [previous, work];
  }
}

/** A job that is retried does not take its key again, so it can overlap with a newer job. */
function* withoutOverlap(ledger: Ledger, type: string): Iterable<Case> {
  for (const [earlier, later] of successors(ledger, type, ['retry'])) {
    yield [!ledger.work.some(({ job, to }) => job === earlier.job && to > later.from), earlier.job, later.job];
  }
}

/** The deliveries of each group that has a rate. */
function ratedStarts(ledger: Ledger): Map<string, Entry<'started'>[]> {
  const starts = new Map<string, Entry<'started'>[]>();
  for (const start of ledger.all('started')) {
    if (start.group?.rate) starts.set(start.group.key, [...(starts.get(start.group.key) ?? []), start]);
  }
  return starts;
}

/** The highest limit that the group can have had before the position `before`. A group's first override precedes its jobs. */
function highestLimit(ledger: Ledger, group: JobGroup, before: number): number {
  const calls = ledger.calls.filter((call) => call.verb === 'overrideGroup' && call.group === group.key && call.sent < before);
  return Math.max(calls[0]?.outcome === 'ok' ? 0 : group.limit, ...calls.map(({ limit }) => limit ?? group.limit));
}

/** Resuming a group also clears what it has used of its rate. */
function isResumed(ledger: Ledger, key: string): boolean {
  return ledger.calls.some(({ verb, group }) => verb === 'resumeGroup' && group === key);
}

function bulkCalls(ledger: Ledger, ...verbs: Verb[]): Call[] {
  return verbs.flatMap((verb) => ledger.confirmed(verb)).filter(({ bulk }) => bulk);
}

/** The parents that were waiting, just before a bulk action, for a child that cannot finish by itself. */
function* blockedParents({ bulk }: Call): Iterable<[parent: Seen, child: Seen]> {
  for (const parent of bulk!.before.filter(({ waitsFor }) => waitsFor === 'children')) {
    const child = bulk!.before.find((job) => job.parent === parent.id && isParked(job));
    if (child) yield [parent, child];
  }
}
