// The rules W1 to W6 of docs/reference/semantics.md, as checks of a run's events. Each yields a description of every violation.
import { has, statementsOf, type Block, type Statement } from './program.js';
import { INTERRUPTIONS, STEP_ATTEMPTS, type Run, type RunEvent } from './run.js';

type Rule = (run: Run, undisturbed: Run) => Iterable<string>;

const isOutcome = ({ kind }: RunEvent): boolean => kind === 'received' || kind === 'caught';
const idsOf = (block: Block): unknown[] => statementsOf(block).map(({ id }) => id);
const isInterruption = ({ kind }: { kind: string }): boolean => INTERRUPTIONS.some((each) => each === kind);
const eventsOf = ({ events }: Run, kind: string): RunEvent[] => events.filter((event) => event.kind === kind);
const statementOf = ({ program }: Run, id: unknown): Statement | undefined => statementsOf(program.body).find((each) => each.id === id);

function summary(run: Run): string {
  const effects = [...new Set(eventsOf(run, 'succeeded').map(({ id }) => id!))].sort();
  return `${run.job.state} with ${JSON.stringify(run.job.result)} and the effects ${effects.join()}`;
}

/** Whether a branch that the handler has given up can continue, because the handler waits for something other than steps, sleeps and children. */
function canResumeBranches(body: Block): boolean {
  const all = statementsOf(body);
  return all.some((each, i) => {
    if (each.kind === 'try') return has(all.slice(i + 1 + statementsOf(each.blocks[0]!).length), ['signal', 'io']);
    return 'blocks' in each && has(each.blocks.flat(), ['try']);
  });
}

/** A branch that `Promise.all` has given up races with whatever the handler awaits outside of steps. */
function hasRaces(body: Block): boolean {
  return has(body, ['race', 'any']) || (has(body, ['io', 'once']) && has(body, ['all']));
}

/** Whether a branch had to wait for the other steps, because the handler might have given it up after a failure. */
function holdsBranch({ warnings }: Run): boolean {
  return warnings.some((warning) => warning.includes('starts only when no step runs'));
}

const FOR_ALL: Record<string, Rule> = {
  *'W1: a job is done only if its handler has returned uninterrupted'(run) {
    if (run.job.finishedAt === null) yield `the job is still ${run.job.state}`;
    if (run.job.state !== 'cancelled' && eventsOf(run, 'entered').length === 0) yield `its handler has not run: ${run.job.error?.message}`;
    if (run.job.state === 'done' && !eventsOf(run, 'returned').some(({ epoch }) => epoch === run.job.epoch)) yield 'it is done';
  },

  *'W3: a saved step never runs again, and returns its value'(run) {
    for (const { id, epoch } of eventsOf(run, 'received').filter(({ id }) => statementOf(run, id)?.kind === 'step')) {
      const again = run.events.find((later) => later.id === id && later.epoch > epoch && ['started', 'caught'].includes(later.kind));
      if (again) yield `${id} was received in delivery ${epoch}, and ${again.kind} in delivery ${again.epoch}`;
    }
  },

  *'A failure does not repeat a step that was running next to it'(run) {
    if (run.plan.length > 0) return;
    const successes = eventsOf(run, 'succeeded');
    for (const { id } of successes) if (successes.filter((each) => each.id === id).length > 1) yield `${id} has succeeded twice`;
  },

  *'A job that has met one version of the code gets that version, and one that old code has taken further does not'(run) {
    const old = eventsOf(run, 'entered').flatMap(({ epoch, value }) => (value ? epoch : []));
    const { body } = run.program;
    for (const { id, value } of eventsOf(run, 'received').filter(({ id }) => statementOf(run, id)?.kind === 'version')) {
      const later = statementsOf(body.slice(body.findIndex((each) => each.id === id))).flatMap((each) =>
        each.kind === 'step' ? each.id : [],
      );
      const hasPassed = eventsOf(run, 'received').some((event) => old.includes(event.epoch) && later.includes(event.id!));
      if (value === '2' ? hasPassed : old.length === 0) yield `it got version ${String(value)}`;
    }
  },

  *'W5: a cancelled job saves its running steps, and then only cleans up'(run) {
    if (eventsOf(run, 'cancelled').length === 0) return;
    const { epoch: first = Infinity } = eventsOf(run, 'cleaning')[0] ?? {};
    if (run.job.state !== 'cancelled') yield `it is ${run.job.state}`;
    if (eventsOf(run, 'entered').length > 0 && eventsOf(run, 'cleaned').length === 0) yield 'it has not cleaned up';
    if (eventsOf(run, 'entered').some(({ epoch }) => epoch >= first)) yield 'its handler has run again';
    if (run.plan.length === 1) for (const { id, value } of eventsOf(run, 'stepValue')) if (value !== id) yield `the value of ${id} is lost`;
  },
};

const WITH_ATTEMPTS: Record<string, Rule> = {
  *'W1: an interruption changes neither the result nor the effects'(run, undisturbed) {
    const { body } = run.program;
    const hasTimeouts = statementsOf(body).some((each) => each.kind === 'children' && each.mode === 'slow');
    if (hasTimeouts || hasRaces(body) || !run.plan.every(isInterruption)) return;
    // An interruption takes time, so it can change whether a failure overtakes a deadline in another branch.
    if (holdsBranch(run) !== holdsBranch(undisturbed)) return;
    if (summary(run) !== summary(undisturbed)) yield `it is ${summary(run)}, instead of ${summary(undisturbed)}`;
  },

  *'W2: what the handler had seen before a later step does not change'({ events }) {
    for (const [i, seen] of events.entries()) {
      if (!isOutcome(seen)) continue;
      const after = events.slice(i).filter(({ epoch }) => epoch === seen.epoch);
      if (!after.some(({ kind, id }) => kind === 'started' && after.some((call) => call.kind === 'called' && call.id === id))) continue;
      const changed = events.find(
        (later) => later.epoch > seen.epoch && isOutcome(later) && later.id === seen.id && later.value !== seen.value,
      );
      if (changed) yield `${seen.id} was ${String(seen.value)} in delivery ${seen.epoch}, and ${String(changed.value)} in ${changed.epoch}`;
    }
  },

  *'W2: once a catch block has started a step, no step of its try block starts'(run) {
    const { body } = run.program;
    if (canResumeBranches(body) && run.warnings.some((warning) => warning.includes('both take effect'))) return;
    const starts = eventsOf(run, 'started');
    for (const statement of statementsOf(body)) {
      if (statement.kind !== 'try' || has(statement.blocks[0]!, ['race', 'any'])) continue;
      const [tried, caught] = statement.blocks.map(idsOf);
      const undo = starts.findIndex(({ id }) => caught!.includes(id));
      const late = undo >= 0 && starts.slice(undo).find(({ id, epoch }) => tried!.includes(id) && epoch >= starts[undo]!.epoch);
      if (late) yield `${late.id} started after ${starts[undo]!.id}`;
    }
  },

  *'A step does not exceed its attempts'(run) {
    const limit = STEP_ATTEMPTS * (1 + eventsOf(run, 'retried').length) + run.plan.length;
    const starts = eventsOf(run, 'started');
    for (const { id } of starts)
      if (starts.filter((start) => start.id === id).length > limit) yield `${id} started more than ${limit} times`;
  },

  *'W4: a retry runs the step that killed the job, unless the handler had moved on'(run) {
    const { events } = run;
    const retry = events.findIndex(({ kind }) => kind === 'retried');
    const killer = /^step '(.*?)' failed after/.exec(String(events[retry]?.value))?.[1];
    if (killer === undefined || eventsOf(run, 'cancelled').length > 0) return;
    const movesOn = ({ kind, id }: RunEvent): boolean =>
      kind === 'called' || ['sleep', 'signal', 'children'].includes(statementOf(run, id)?.kind ?? '');
    const failure = events.findIndex(({ kind, id }) => kind === 'caught' && id === killer);
    // A later delivery may follow a wait that started after the failure.
    if (events.slice(failure, retry).some(movesOn)) return;
    // An outage can hold the step up until another branch has won their race, and the handler has returned.
    const races = statementsOf(run.program.body).filter((each) => ['race', 'any'].includes(each.kind) && idsOf([each]).includes(killer));
    const next = events.slice(retry).find((event) => isOutcome(event) && (event.id === killer || races.some(({ id }) => id === event.id)));
    if (next?.kind === 'received' && next.id !== killer) return;
    if (!events.slice(retry).some(({ kind, id }) => kind === 'started' && id === killer)) yield `${killer} has not run again`;
  },
};

const WITH_UNDO: Record<string, Rule> = {
  *'W6: a job is done or undone, never both'(run) {
    const { events, job } = run;
    const undo = events.findIndex(({ kind, id }) => kind === 'started' && id === 'undo');
    const isUndone = eventsOf(run, 'succeeded').some(({ id }) => id === 'undo');
    if (job.state !== 'done' && !isUndone && eventsOf(run, 'started').length > 0) yield `it is ${job.state}, and not undone`;
    if (undo < 0) return;
    if (job.state === 'done') yield 'it is done and undone';
    const later = events.slice(undo);
    for (const { kind, id } of later) if (['started', 'succeeded'].includes(kind) && id !== 'undo') yield `${id} ${kind} after the undo`;
    // An operator who cancels only the parent lets its children continue.
    if (eventsOf(run, 'cancelled').length > 0) return;
    if (later.some(({ kind }) => kind === 'child succeeded')) yield 'a child succeeded after the undo';
    if (job.childCounts?.open) yield 'a child is still open after the undo';
  },

  *'W6: a failed job cleans up without an operator, and knows the values of its steps'(run) {
    if (run.program.undo !== 'cancelOnFailure') return;
    const { epoch: first = Infinity } = eventsOf(run, 'cleaning')[0] ?? {};
    for (const { value } of eventsOf(run, 'retried')) yield `it has died: ${String(value)}`;
    if (eventsOf(run, 'entered').some(({ epoch }) => epoch >= first)) yield 'its handler has run again';
    if (run.plan.length === 0) for (const { id, value } of eventsOf(run, 'stepValue')) if (value !== id) yield `the value of ${id} is lost`;
  },
};

/** Returns the first violation of each rule, by the name of the rule. */
export function violations(run: Run, undisturbed: Run): Map<string, string> {
  // An error outside of a step is not saved, so a program with such errors need not take the same path in every delivery.
  const rules = Object.entries({ ...FOR_ALL, ...(run.program.undo ? WITH_UNDO : run.program.hasAttempts && WITH_ATTEMPTS) });
  return new Map(rules.flatMap(([name, rule]) => [...rule(run, undisturbed)].slice(0, 1).map((problem) => [name, problem] as const)));
}
