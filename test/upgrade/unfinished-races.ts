// The workflows in the golden logs that have stopped in the middle of a race or a join. A winner that a release has stored must stay.
import type { Queue, WorkflowContext } from 'orchd';
import { eventually } from '../harness/index.js';
import { DAY, done, retry, WEEK, type Part, type Work, type Workflow } from './workflow-script.js';

/** Resolves with the signal's name. */
const receive = (ctx: WorkflowContext, signal: string, name = signal) => ctx.waitForSignal(name, { signal }).then(() => signal);
/** Returns an operator's action that sends these signals in order. */
const send =
  (...signals: string[]) =>
  async (queue: Queue, id: string): Promise<void> => {
    for (const signal of signals) await queue.signal(id, signal);
  };
/** Resolves with the result of one child. */
const part = async (ctx: WorkflowContext, of: string, name: string, delayMs = 0) =>
  (await ctx.children(name, [{ type: 'part', payload: { of, name }, delayMs }]).results())[0];

/** Races two signals, and acts on the winner in a step whose name differs for each of them. */
async function decide(ctx: WorkflowContext, work: Work, round = ''): Promise<string> {
  const winner = await Promise.race(['approve', 'reject'].map((signal) => receive(ctx, signal, signal + round)));
  return ctx.step(`on-${winner}${round}`, work.done(winner + round));
}

const decideAndSleep =
  (ms: number): Workflow['handle'] =>
  async (ctx, work) => {
    const decision = await decide(ctx, work);
    await ctx.sleep('cool-off', ms);
    return [decision, await ctx.step('file', work.done('file'))];
  };

/** Joins two waits, of which the first is followed by a step in its own branch. */
const join =
  (first: (ctx: WorkflowContext) => Promise<unknown>, second: (ctx: WorkflowContext) => Promise<unknown>): Workflow['handle'] =>
  async (ctx, work) => {
    const branch = first(ctx).then(async (value) => [value, await ctx.step('note', work.done('note'))]);
    return [...(await Promise.all([branch, second(ctx)])).flat(), await ctx.step('ship', work.done('ship'))];
  };

const joinSleeps = (firstMs: number): Omit<Workflow, 'since'> => ({
  handle: join(
    (ctx) => ctx.sleep('first', firstMs).then(() => 'first'),
    (ctx) => ctx.sleep('second', WEEK).then(() => 'second'),
  ),
  runs: ['ship'],
  job: done(['first', 'note', 'second', 'ship']),
});

const joinChildren = (of: string, earlyMs: number): Omit<Workflow, 'since' | 'runs'> => ({
  handle: join(
    (ctx) => part(ctx, of, 'early', earlyMs),
    (ctx) => part(ctx, of, 'late', WEEK),
  ),
  job: done(['early', 'note', 'late', 'ship']),
});

type Race = (ctx: WorkflowContext, work: Work) => Promise<string>;

/** Acts on the winner in a step whose name differs for each entrant, and then sleeps. */
const actAndSleep =
  (race: Race): Workflow['handle'] =>
  async (ctx, work) => {
    const winner = await race(ctx, work);
    await ctx.step(`on-${winner}`, work.done(`on-${winner}`));
    await ctx.sleep('cool-off', DAY);
    return [winner, await ctx.step('file', work.done('file'))];
  };

/** The job has acted on this winner, and is sleeping. */
const hasWon = (winner: string, race: Race): Workflow => ({
  since: '2.1.0',
  handle: actAndSleep(race),
  runs: ['file'],
  job: done([winner, 'file']),
});

/** Like `hasWon`, for a step that later releases would let lose. */
const hadWon = (winner: string, race: Race): Workflow => ({ ...hasWon(winner, race), until: '2.1.0' });

/** The log has no winner yet. These steps run before the race is decided. */
const willWin = (winner: string, race: Race, ...runs: string[]): Workflow => ({
  since: '2.1.0',
  handle: async (ctx, work) => {
    const name = await race(ctx, work);
    return ctx.step(`on-${name}`, work.done(`on-${name}`));
  },
  runs: [...runs, `on-${winner}`],
  job: done(`on-${winner}`),
});

/** Races two signals, a deadline and a child with `ctx.race`. */
const review =
  (of: string, { deadlineMs = 4 * WEEK, childMs = 4 * WEEK } = {}): Race =>
  async (ctx) => {
    const { name } = await ctx.race([
      ctx.waitForSignal('approve'),
      ctx.waitForSignal('reject'),
      ctx.sleep('deadline', deadlineMs),
      ctx.children('check', [{ type: 'part', payload: { of, name: 'check' }, delayMs: childMs }]),
    ]);
    return name;
  };

const deadline = (ctx: WorkflowContext, ms: number) => ctx.sleep('deadline', ms).then(() => 'deadline');
const quote = (ctx: WorkflowContext, work: Work) => ctx.step('quote', work.slow('quote', 50));
const abortOrQuote: Race = (ctx, work) => Promise.race([receive(ctx, 'abort'), quote(ctx, work)]);

const abortAndRunNow = (queue: Queue, id: string) => queue.signal(id, 'abort').then(() => queue.runNow(id));
/** The signal is stored before the job starts. */
const ABORTED_EARLY = { request: { delayMs: WEEK }, before: abortAndRunNow };

/** The winning step is saved, but the job has stopped in the next step, before any wait was saved. */
const stopsAfterQuote = (how: 'flaky' | 'hanging'): Workflow => ({
  since: '2.1.0',
  until: '2.1.0',
  ...ABORTED_EARLY,
  async handle(ctx, work) {
    const winner = await abortOrQuote(ctx, work);
    return ctx.step(`on-${winner}`, work[how](`on-${winner}`));
  },
  runs: ['on-quote'],
  job: done('on-quote'),
});

const BACKOFF = { maxAttempts: 2, backoff: { delayMs: WEEK } };
const abortOrRetry =
  (how: 'flaky' | 'recovering'): Race =>
  (ctx, work) =>
    Promise.race([receive(ctx, 'abort'), ctx.step('quote', work[how]('quote'), BACKOFF)]);

const joinAll =
  (charge: (ctx: WorkflowContext, work: Work) => Promise<string>): Workflow['handle'] =>
  (ctx, work) =>
    Promise.all([
      receive(ctx, 'legal').then(() => ctx.step('note', work.done('note'))),
      ctx.step('reserve', work.done('reserve')),
      charge(ctx, work),
      receive(ctx, 'finance'),
    ]);
const JOINED = done(['note', 'reserve', 'charge', 'finance']);

/** The key is the id and the type of the job. */
export const RACES: Readonly<Record<string, Workflow>> = {
  'race-open': { since: '2.0.0', handle: decide, after: send('approve'), runs: ['approve'], job: done('approve') },
  // Version 2.0.0 served the waits in the order of their calls, so it acted on the later signal.
  'race-won': {
    since: '2.0.0',
    until: '2.0.0',
    handle: decideAndSleep(WEEK),
    before: send('reject', 'approve'),
    runs: ['file'],
    job: done(['approve', 'file']),
  },
  // After acting on the winner, version 2.0.0 waited for the loser instead of starting the sleep.
  'race-loser-waits': {
    since: '2.0.0',
    until: '2.0.0',
    handle: decideAndSleep(1),
    before: send('approve'),
    after: send('reject'),
    runs: ['file'],
    job: done(['approve', 'file']),
  },
  // Both waits of the first round have finished, and the second round has a winner.
  'race-loop': {
    since: '2.0.0',
    until: '2.0.0',
    handle: async (ctx, work) => [await decide(ctx, work, '-1'), await decide(ctx, work, '-2'), await decide(ctx, work, '-3')],
    before: send('reject', 'approve', 'approve'),
    after: send('approve', 'reject'),
    runs: ['approve-3'],
    job: done(['approve-1', 'approve-2', 'approve-3']),
  },
  'join-signals': {
    since: '2.0.0',
    handle: join(
      (ctx) => receive(ctx, 'legal'),
      (ctx) => receive(ctx, 'finance'),
    ),
    before: send('legal'),
    after: send('finance'),
    runs: ['ship'],
    job: done(['legal', 'note', 'finance', 'ship']),
  },
  // Version 2.0.0 waited for the first call, whereas later ones wait for all calls together.
  'join-sleeps': { since: '2.0.0', until: '2.0.0', ...joinSleeps(4 * WEEK), before: (queue, id) => queue.runNow(id) },
  'join-first-sleep-done': { since: '2.1.0', ...joinSleeps(1) },
  'join-children': {
    since: '2.0.0',
    until: '2.0.0',
    ...joinChildren('join-children', 4 * WEEK),
    async before(queue, parent) {
      const { jobs } = await queue.search({ parent });
      await queue.runNow(jobs.find(({ payload }) => (payload as Part).name === 'early')!.id);
    },
    runs: ['late', 'note', 'ship'],
  },
  'join-first-child-done': {
    since: '2.1.0',
    ...joinChildren('join-first-child-done', 0),
    before: (queue, id) =>
      eventually('the step after the first child', async () => (await queue.timeline(id))!.entries.some(({ name }) => name === 'note')),
    runs: ['late', 'ship'],
  },
  'join-signal-open': {
    since: '2.0.0',
    handle: join(
      (ctx) => part(ctx, 'join-signal-open', 'early'),
      (ctx) => receive(ctx, 'legal'),
    ),
    after: send('legal'),
    runs: ['ship'],
    job: done(['early', 'note', 'legal', 'ship']),
  },
  'join-child-open': {
    since: '2.0.0',
    handle: join(
      (ctx) => receive(ctx, 'legal'),
      (ctx) => part(ctx, 'join-child-open', 'late', WEEK),
    ),
    before: send('legal'),
    runs: ['late', 'ship'],
    job: done(['legal', 'note', 'late', 'ship']),
  },

  'race-first-signal': {
    ...hasWon('reject', (ctx) => Promise.race([receive(ctx, 'approve'), receive(ctx, 'reject')])),
    before: send('reject', 'approve'),
  },
  'race-rounds': {
    since: '2.1.0',
    handle: async (ctx, work) => [await decide(ctx, work, '-1'), await decide(ctx, work, '-2'), await decide(ctx, work, '-3')],
    before: send('reject', 'approve'),
    after: send('reject'),
    runs: ['reject-3'],
    job: done(['reject-1', 'approve-2', 'reject-3']),
  },

  // Each loser has its signal, or has reached its deadline, by the time that the job continues.
  'ctx-race-signal-won': { ...hasWon('reject', review('ctx-race-signal-won', { deadlineMs: DAY })), before: send('reject', 'approve') },
  'ctx-race-sleep-won': { ...hasWon('deadline', review('ctx-race-sleep-won', { deadlineMs: 1 })), whilePaused: send('approve') },
  'ctx-race-child-won': { ...hasWon('check', review('ctx-race-child-won', { deadlineMs: DAY, childMs: 0 })), whilePaused: send('approve') },
  'ctx-race-signal-open': { ...willWin('reject', review('ctx-race-signal-open')), after: send('reject') },
  'ctx-race-sleep-open': willWin('deadline', review('ctx-race-sleep-open', { deadlineMs: DAY })),
  'ctx-race-child-open': willWin('check', review('ctx-race-child-open', { childMs: DAY }), 'check'),
  // No worker has seen the signals, which were stored before the deadline.
  'ctx-race-signals-stored': {
    ...willWin('reject', review('ctx-race-signals-stored', { deadlineMs: DAY })),
    whilePaused: send('reject', 'approve'),
  },

  // Version 2.1.0 served no wait while a step was running, so the step won. It saved the loser's outcome during the next wait.
  'step-beat-sleep': hadWon('quote', (ctx, work) => Promise.race([deadline(ctx, 1), quote(ctx, work)])),
  'step-beat-later-sleep': hadWon('quote', (ctx, work) => Promise.race([quote(ctx, work), deadline(ctx, 1)])),
  // The deadline was saved before the step started, and passed while it was running.
  'step-beat-saved-sleep': hadWon('quote', async (ctx, work) => {
    const limit = deadline(ctx, 1000);
    await ctx.sleep('start', 1);
    return Promise.race([limit, ctx.step('quote', work.slow('quote', 1100))]);
  }),
  'step-beat-signal': { ...hadWon('quote', abortOrQuote), ...ABORTED_EARLY },
  'step-beat-later-signal': {
    ...hadWon('quote', (ctx, work) => Promise.race([quote(ctx, work), receive(ctx, 'abort')])),
    ...ABORTED_EARLY,
  },
  'step-beat-signal-and-died': { ...stopsAfterQuote('flaky'), after: retry },
  'step-beat-signal-and-crashed': stopsAfterQuote('hanging'),
  // These two losers are still open in the log.
  'step-beat-open-sleep': hasWon('quote', (ctx, work) => Promise.race([deadline(ctx, DAY / 2), quote(ctx, work)])),
  'step-beat-open-signal': { ...hasWon('quote', abortOrQuote), whilePaused: send('abort') },

  // The signal arrived during the backoff, and the step won with its second attempt.
  'backoff-beat-signal': { ...hadWon('quote', abortOrRetry('recovering')), before: abortAndRunNow },
  'backoff-without-signal': willWin('quote', abortOrRetry('flaky'), 'quote'),
  // No winner is stored, so the signal wins. In 2.1.0, a wait could not beat a step that had attempts left.
  'backoff-with-signal': {
    ...willWin('abort', abortOrRetry('flaky'), 'quote'),
    until: '2.1.0',
    before: send('abort'),
    onRelease: { runs: ['quote', 'on-quote'], job: done('on-quote') },
  },

  'join-steps-done': {
    since: '2.1.0',
    handle: joinAll((ctx, work) => ctx.step('charge', work.done('charge'))),
    before: send('legal'),
    after: send('finance'),
    runs: [],
    job: JOINED,
  },
  'join-step-failed': {
    since: '2.1.0',
    request: { maxAttempts: 2, backoff: { baseMs: WEEK / 2, capMs: WEEK / 2 } },
    handle: joinAll((ctx, work) => ctx.step('charge', work.flaky('charge'))),
    before: send('finance'),
    after: send('legal'),
    runs: ['charge', 'note'],
    job: JOINED,
  },
  'join-step-backoff': {
    since: '2.1.0',
    handle: joinAll((ctx, work) => ctx.step('charge', work.flaky('charge'), BACKOFF)),
    before: send('finance'),
    after: send('legal'),
    runs: ['charge', 'note'],
    job: JOINED,
  },
};
