// Runs a scenario on one version. With one worker and a manual clock, it repeats exactly.
import { setImmediate } from 'node:timers/promises';
import type { Job, Repair, WorkflowContext } from 'orchd';
import type { TestQueue } from 'orchd/testing';
import { interpreter } from '../workflows/interpreter.mjs';
import { statementsOf } from '../workflows/program.js';
import type { RunEvent } from '../workflows/run.js';
import type { Action, Scenario } from './scenario.js';
import type { Version } from './version.js';

const QUEUE = 'default';
const START_AT = Date.UTC(2030, 0);
const HEALTHY_JOBS = 60;
const HASTY_MS = 10;
const PATIENT_MS = 20_000;
const RETRIES = { maxAttempts: 2, backoff: { baseMs: 20, capMs: 20 } };
const EVENTS = ['started', 'done', 'failed', 'stepFailed', 'retry', 'dead', 'requeued', 'cancelled'] as const;
const EFFECTS = ['started', 'succeeded', 'stepValue', 'cleaned'];
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

/** Ids can be random, so each payload has a name. */
const nameOf = ({ payload }: Job): string => (payload as { name: string }).name;

export class Stage {
  /** What all handlers have reported, in order. A child's success has the id `CALL/ROW`. */
  readonly ledger: RunEvent[] = [];
  /** The job that the operator acts on. After starting over, it is the copy. */
  #id = 'order';
  #copies = 0;
  #isDown = true;
  readonly #records = new Map<string, { reports: RunEvent[]; events: string[] }>();
  #queue!: TestQueue;
  #api?: Awaited<ReturnType<Version['serveApi']>>;

  private constructor(
    private readonly version: Version,
    private readonly scenario: Scenario,
  ) {}

  /** While `use` runs, `Date.now` follows the queue's clock, so only one stage can be open at a time. */
  static async with<T>(version: Version, scenario: Scenario, use: (stage: Stage) => Promise<T>): Promise<T> {
    const stage = new Stage(version, scenario);
    const { now } = Date;
    Date.now = () => stage.#queue?.clock.wallMs() ?? START_AT;
    try {
      await stage.#open();
      return await use(stage);
    } finally {
      await stage.#api?.close();
      await stage.#queue?.close();
      Date.now = now;
    }
  }

  async #open(): Promise<void> {
    const { hasAttempts, hasOnCancel, undo } = this.scenario;
    const { handle, onCancel } = interpreter((job) => (event) => this.#answer(job, event));
    const options = { version: 2, ...(hasAttempts && { steps: RETRIES }), ...(hasOnCancel && { onCancel }) };
    const main = { handle, ...options, ...(undo && { onCancel, cancelOnFailure: true }) };
    const handlers = { main, child: (job: Job, ctx: WorkflowContext) => this.#runChild(job, ctx) };
    this.#queue = await this.version.createTestQueue({ handlers, queues: { [QUEUE]: 1 }, startAt: START_AT, log });
    for (const event of EVENTS) this.#queue.on(event, (job) => this.#recordOf(job).events.push(event));
    // The counters of deliveries start with the API.
    if (this.scenario.isScraped) await this.#serve(this.#queue);
  }

  async #serve(queue: TestQueue): Promise<void> {
    const { storage } = queue.internals;
    const remoteWorkers = new this.version.RemoteWorkers(storage, queue.registry, queue, queue.workerPool, { log });
    this.#api = await this.version.serveApi(
      { queue, storage, remoteWorkers, log },
      { identify: () => ({ name: 'ada', scopes: ['read'] }) },
    );
  }

  /** Performs an action while the queue is paused, and lets time pass. Resolves with the answer, or with the code of the rejection. */
  async act(action: Action, { isSkipped = false } = {}): Promise<{ answer?: unknown; rejection: string | null }> {
    await this.#queue.pause(QUEUE);
    const outcome = await (isSkipped ? Promise.resolve() : this.#call(action)).then(
      (answer) => ({ answer, rejection: null }),
      (error: Error & { code?: string }) => ({ rejection: error.code ?? error.message }),
    );
    await this.#queue.resume(QUEUE);
    await this.#queue.advance(action.isHasty ? HASTY_MS : PATIENT_MS);
    return outcome;
  }

  async #call({ kind, from = '' }: Action): Promise<unknown> {
    const [queue, id] = [this.#queue, this.#id];
    switch (kind) {
      case 'enqueue':
        for (let i = 0; this.scenario.hasHealthyJobs && i < HEALTHY_JOBS; i++)
          await queue.enqueue({ type: 'main', payload: { name: `healthy-${i}`, body: [] } });
        await queue.enqueue({ id, type: 'main', payload: this.#payload(id), ...RETRIES });
        return this.#signal('early');
      case 'endOutage':
        this.#isDown = false;
        return undefined;
      case 'signal':
        return this.#signal('late');
      case 'retry':
        return (await queue.retry(id)).state;
      case 'retryFrom':
        return { ...(await queue.previewRetry(id, { from })), state: (await queue.retry(id, { from })).state };
      case 'bulkRetry':
        return queue.bulk('retry', { queue: QUEUE });
      case 'retryChildren':
        return queue.bulk('retry', { parent: id });
      case 'runChildren':
        return queue.bulk('run', { parent: id });
      case 'cancel':
        return (await queue.cancel(id)).state;
      case 'cancelTree':
        return (await queue.cancel(id, { children: true })).state;
      case 'cancelDead':
        return (await queue.cancel(id, { dead: true })).state;
      case 'startOver': {
        const copy = await queue.startOver(id, { payload: this.#payload(`copy-${this.#copies + 1}`) });
        this.#copies++;
        this.#id = copy.id;
        await this.#signal('early');
        return copy.created;
      }
    }
  }

  #payload(name: string): object {
    const { body, hasAttempts, hasUndoAlert, undo } = this.scenario;
    return { name, body, hasAttempts, hasUndoAlert, undo, childQueue: QUEUE };
  }

  async #signal(mode: 'early' | 'late'): Promise<void> {
    for (const each of statementsOf(this.scenario.body))
      if (each.kind === 'signal' && each.mode === mode) await this.#queue.signal(this.#id, each.id);
  }

  /** Resolves with the repairs of the job that the operator acts on. */
  async repairs(): Promise<readonly Repair[]> {
    return (await this.#queue.timeline(this.#id))!.repairs ?? [];
  }

  /** Returns what a program can observe of each job, without wording and times. */
  async jobs(): Promise<Map<string, object>> {
    const seen = new Map<string, object>();
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = await this.#queue.list({ limit: 1000, cursor });
      for (const job of page.jobs) {
        const { state, attempts, result, error, failure, waitsFor = null } = job;
        const { reports, events } = this.#recordOf(job);
        const effects = reports
          .filter(({ kind }) => EFFECTS.includes(kind))
          .map(({ kind, id, value }) => [kind, id, value].join(' ').trim());
        const name = seen.has(nameOf(job)) ? `${nameOf(job)} again` : nameOf(job);
        const codes = { error: error?.code ?? null, failure: failure?.code ?? null };
        seen.set(name, { state, effects, ...codes, events: [...events], attempts, result, waitsFor });
      }
      cursor = page.nextCursor;
    }
    return seen;
  }

  /** Returns the value of each series of these metrics. */
  async scrape(metrics: ReadonlySet<string>): Promise<Map<string, string>> {
    const response = await this.#api!.fetch(new Request('http://localhost/metrics'));
    if (!response.ok) throw new Error(`/metrics responded with ${await response.text()}`);
    const samples = [...(await response.text()).matchAll(/^((\w+).*) (\S+)$/gm)].filter(([, , name]) => metrics.has(name!));
    return new Map(samples.map(([, series, name, value]) => [series!, comparable(name!, value!)]));
  }

  #recordOf(job: Job): { reports: RunEvent[]; events: string[] } {
    if (!this.#records.has(job.id)) this.#records.set(job.id, { reports: [], events: [] });
    return this.#records.get(job.id)!;
  }

  async #runChild(job: Job, ctx: WorkflowContext): Promise<number> {
    const { mode, row } = job.payload as { mode: string; row: number };
    const { reports } = this.#recordOf(job);
    // The retry of a child with a saved step must not repeat that step.
    if (row === 1) await ctx.step('prepare', () => reports.push({ epoch: ctx.epoch, kind: 'succeeded', id: 'prepare' }));
    if (mode === 'broken' && this.#isDown) throw new Error('down');
    reports.push({ epoch: ctx.epoch, kind: 'succeeded' });
    this.ledger.push({ epoch: ctx.epoch, kind: 'succeeded', id: nameOf(job).replace(/.*?\//, '') });
    return row;
  }

  /** The outside world, as the handler experiences it. */
  async #answer(job: Job, event: RunEvent): Promise<unknown> {
    const { kind, id, value } = event;
    const { reports } = this.#recordOf(job);
    reports.push(event);
    this.ledger.push(event);
    const idsOf = (wanted: string): unknown[] => reports.filter((each) => each.kind === wanted).map((each) => each.id);
    if (kind === 'entered' || kind === 'cleaning') return { passed: idsOf('received'), succeeded: idsOf('succeeded') };
    const calls = idsOf(kind).filter((each) => each === id).length;
    // The winner of a race must not depend on how many promises orchd awaits.
    await setImmediate();
    if (kind === 'read' && value !== 'always') return calls !== (value === 'first' ? 1 : 2);
    const statement = statementsOf(this.scenario.body).find((each) => each.id === id);
    if (statement?.kind === 'step' && statement.mode !== 'broken') return statement.mode !== 'flaky' || calls > 1;
    // The interpreter's auxiliary steps have a hyphen, and always work. The outage affects all other calls.
    return id?.includes('-') === true || !this.#isDown;
  }
}

/** A duration only has to exist. The used memory counts in whole percent, because it includes the wording and the location of errors. */
function comparable(metric: string, value: string): string {
  if (metric.endsWith('_seconds')) return 'present';
  return metric === 'orchd_storage_memory_used_ratio' ? Number(value).toFixed(2) : value;
}
