// Generated races and joins of steps against waits. The job and a model in plain JavaScript get the same events, one at a time.
import { setImmediate } from 'node:timers/promises';
import type { JobRecord, StorageAdapter } from 'orchd/storage';
import type { SeededRandom } from '../harness/seeded-random.js';
import { generateRaces, print, runNode, waitsOf, type Calls, type Node, type Wait } from './race-program.js';
import { playAll, Stage, type Play, type StageCalls } from './stage.js';

/** A look takes a second, and a backoff three. A kill can repeat either. */
const PATIENCE_MS = 10_000;

/** Resolves with the differences from the model. A server has no manual clock, so its programs have no sleeps. */
export function exploreStepRaces(programs: number, server?: StorageAdapter): Promise<string[]> {
  return playAll(programs, (random) => new StepRace(random, server));
}

/** Runs a program without a storage or a replay. A call resolves as soon as its event has happened, and the oldest event goes first. */
class Model {
  readonly values = new Map<string, string>();
  readonly called = new Map<string, Wait['kind']>();
  readonly happened: string[] = [];
  readonly #pending = new Map<string, () => void>();

  constructor(program: Node) {
    const names = new Map<unknown, string>();
    const call = (id: string, kind: Wait['kind'], value?: unknown): Promise<unknown> => {
      const promise = new Promise((resolve) => this.#pending.set(id, () => resolve(value)));
      this.called.set(id, kind);
      names.set(promise, id);
      return promise;
    };
    const calls = {
      wait: ({ id, kind }: Wait) => call(id, kind),
      step: (id: string, run: () => unknown) => call(id, 'step', run()),
      race: (entries: Promise<void>[]) => Promise.race(entries.map((entry) => entry.then(() => ({ name: names.get(entry) })))),
    } as unknown as Calls;
    void runNode(program, calls, (id, value) => this.values.set(id, JSON.stringify(value)));
  }

  open(kind: Wait['kind']): string[] {
    return [...this.#pending.keys()].filter((id) => this.called.get(id) === kind);
  }

  async happen(event: string): Promise<void> {
    this.happened.push(event);
    for (let id: string | undefined; (id = this.happened.find((each) => this.#pending.has(each))); await setImmediate()) {
      this.#pending.get(id)!();
      this.#pending.delete(id);
    }
  }
}

class StepRace implements Play {
  readonly stage: Stage;
  readonly program: string;
  readonly #root: Node;
  readonly #waits: Wait[];
  readonly #model: Model;
  readonly #hasAttempts: boolean;
  readonly #seen: [id: string, value: string][] = [];
  readonly #started = new Set<string>();
  readonly #hasFailed = new Set<string>();
  readonly #inBackoff = new Set<string>();

  constructor(
    private readonly random: SeededRandom,
    server: StorageAdapter | undefined,
  ) {
    this.#root = generateRaces(random, ['step', 'step', 'step', 'signal', 'signal', 'children', server ? 'signal' : 'sleep']);
    this.#waits = waitsOf(this.#root).sort((a, b) => a.ms - b.ms);
    this.#model = new Model(this.#root);
    this.#hasAttempts = random.next() < 0.5;
    this.program = `${print(this.#root)} ${this.#hasAttempts ? 'with' : 'without'} attempts`;
    const onStepStart = (name: string): void => {
      this.#started.add(name);
    };
    const script = { hasAttempts: this.#hasAttempts, handle: (calls: StageCalls) => this.#handle(calls), onStepStart };
    this.stage = new Stage(`step-races-${random.seed}`, script, random, server);
  }

  async run(): Promise<void> {
    const { stage, random } = this;
    while (!this.#model.called.has('last') || this.#model.open('step').length > 0 || random.next() < 0.7) {
      // Otherwise the worker has not noticed the previous events yet, or is still reacting to them.
      if (random.next() < 0.5) await this.#catchUp();
      await random.pick(this.#events())();
    }
    await this.#catchUp();
    // The job is released for the last wait, so its next delivery replays everything.
    await this.#until(async () => (await stage.job()).state !== 'delayed' && 'is not released');
    await this.#signal('last');
    await this.#finish('after-last');
    await this.#until(async () => (await stage.job()).state !== 'done' && 'does not finish');
  }

  #events(): (() => unknown)[] {
    const model = this.#model;
    const unsent = this.#waits.filter(({ id }) => id !== 'last' && !model.happened.includes(id));
    const steps = model.open('step').filter((name) => !this.#inBackoff.has(name));
    const sleep = unsent.find(({ kind }) => kind === 'sleep');
    return [
      ...unsent.filter(({ kind }) => kind === 'signal').map((wait) => () => this.#signal(wait.id)),
      ...model.open('children').map((name) => () => this.#finishChild(name)),
      ...steps.map((name) => () => (this.#hasAttempts && this.random.next() < 0.25 ? this.#fail(name) : this.#finish(name))),
      ...(sleep ? [() => this.#pass(sleep)] : []),
      ...(this.#inBackoff.size > 0 && steps.length === 0 ? [() => this.#awaitNextAttempt()] : []),
      () => this.random.next() < 0.2 && this.stage.kill(),
    ];
  }

  async #signal(name: string): Promise<void> {
    await this.#model.happen(name);
    await this.stage.signal(name);
  }

  async #pass({ id, ms }: Wait): Promise<void> {
    // A release has a relative delay, so one that is on its way would be late by the whole jump.
    await this.stage.settle();
    this.stage.history.push(`PASS ${id}`);
    await this.stage.tick(Math.max(0, this.stage.startedAt + ms - this.stage.now()));
    await this.#noticeDeadlines();
  }

  async #noticeDeadlines(): Promise<void> {
    for (const { kind, id, ms } of this.#waits)
      if (kind === 'sleep' && this.stage.startedAt + ms <= this.stage.now() && !this.#model.happened.includes(id))
        await this.#model.happen(id);
  }

  async #finishChild(name: string): Promise<void> {
    let child: JobRecord | undefined;
    await this.#until(async () => !(child ??= await this.stage.claimChild(name)) && `has not enqueued ${name}`);
    await this.#model.happen(name);
    await this.stage.finishChild(name, child!);
  }

  async #finish(name: string): Promise<void> {
    if (!(await this.#awaitStart(name))) return;
    // After a kill, this attempt would wait for the other steps, although the model has finished it.
    this.stage.worker.isSpared = this.#hasFailed.has(name);
    await this.#model.happen(name);
    this.stage.finish(name);
    await this.#until(() => !this.stage.resolved.has(name) && `has not resolved ${name}`);
    this.stage.worker.isSpared = false;
  }

  async #fail(name: string): Promise<void> {
    if (!(await this.#awaitStart(name))) return;
    this.#hasFailed.add(name);
    this.#inBackoff.add(name);
    this.stage.fail(name);
  }

  /** Resolves with false if a kill has stopped a later attempt, which starts again only when no other step runs. */
  async #awaitStart(name: string): Promise<boolean> {
    const isRunning = (): boolean => this.stage.running().includes(name);
    if (!this.#hasFailed.has(name)) await this.#until(() => !isRunning() && `does not run ${name}`);
    else if (!isRunning()) this.#inBackoff.add(name);
    return !this.#inBackoff.has(name);
  }

  async #awaitNextAttempt(): Promise<void> {
    await this.#until(() => this.stage.running().length === 0 && 'starts no further attempt');
    for (const name of this.stage.running()) this.#inBackoff.delete(name);
  }

  /** The job must get as far as the model, although its steps are still running. */
  #catchUp(): Promise<void> {
    return this.#until(() => {
      const unseen = [...this.#model.values.keys()].filter((id) => !this.#seen.some(([seen]) => seen === id));
      const unstarted = this.#model.open('step').filter((name) => !this.#started.has(name));
      return unseen.length + unstarted.length > 0 && `has not reached ${[...unseen, ...unstarted].join()}`;
    });
  }

  #until(missing: () => unknown): Promise<void> {
    return this.stage.until(PATIENCE_MS, async () => {
      await this.#noticeDeadlines();
      const { values, called } = this.#model;
      for (const [id, value] of this.#seen)
        if (value !== values.get(id)) throw new Error(`${id} was ${value} instead of ${values.get(id)}`);
      for (const name of this.#started) if (!called.has(name)) throw new Error(`${name} has started too early`);
      return missing();
    });
  }

  #handle({ ctx, killed, step, child }: StageCalls): Promise<unknown> {
    const entrant = ({ kind, id, ms }: Wait): Promise<unknown> => {
      if (kind === 'sleep') return ctx.sleep(id, new Date(this.stage.startedAt + ms));
      if (kind === 'signal') return ctx.waitForSignal(id);
      return kind === 'step' ? step(id) : child(id);
    };
    const wait = (call: Wait): Promise<unknown> => (call.kind === 'children' ? child(call.id).results() : entrant(call));
    const calls = { race: ctx.race, entrant, wait, step } as unknown as Calls;
    return runNode(this.#root, calls, (id, value) => killed.aborted || this.#seen.push([id, JSON.stringify(value)]));
  }
}
