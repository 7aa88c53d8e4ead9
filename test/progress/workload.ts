// The application: it turns the workflows of a fleet into requests, runs them, and records what its handlers observe.
import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { createQueue, DiscardJob } from 'orchd';
import type { CancelContext, CreateQueueOptions, Job, JobRequest, Queue, WorkflowContext } from 'orchd';
import { hasCode } from 'orchd/storage';
import { GROUPS, times, type Step, type Workflow } from './fleet.js';
import { KeptSlots } from './kept-slots.js';

const WORKERS = 2;
const LOOP_ROUNDS = 40;
const FLOOD = { children: 6, padding: 'x'.repeat(900_000) };
const EXPECTED_ERRORS = ['storage_full', 'conflict', 'already_finished', 'not_found'] as const;
const SILENT = { debug: () => undefined, warn: () => undefined, error: () => undefined };

/** Resolves with undefined if the state of the job or a full storage does not allow the call. */
export function ifPossible<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (!EXPECTED_ERRORS.some((code) => hasCode(error, code))) throw error;
    return undefined;
  });
}

export class Workload {
  /** Separates the queues and the tagged jobs from those of other fleets on the same server. */
  readonly name = randomUUID();
  readonly queueNames = ['main', 'other'].map((queue) => this.queueName(queue));
  readonly started = new Set<string>();
  readonly keptSlots: KeptSlots;
  queue!: Queue;
  deliveries = 0;
  /** Counts first starts and finished steps. A poll is a delivery, but no advance. */
  advances = 0;
  /** Endless workflows continue only while this is true. */
  isEndless = false;
  endlessStarts = 0;
  readonly #failedSteps = new Set<string>();

  /** @param waitMs is the length of a sleep and of a backoff */
  constructor(
    private readonly limits: readonly number[],
    readonly waitMs: number,
  ) {
    this.keptSlots = new KeptSlots(limits, (id) => this.queue.get(id));
  }

  async start(options: CreateQueueOptions): Promise<void> {
    const handle = (job: Job, ctx: WorkflowContext): Promise<void> => this.#handle(job as Job<Workflow>, ctx);
    const onCancel = async (_job: Job, ctx: CancelContext): Promise<void> => {
      this.deliveries++;
      await ctx.step('undo', () => ++this.advances);
    };
    this.queue = await createQueue({
      ...options,
      log: SILENT,
      steps: {},
      queues: Object.fromEntries(this.queueNames.map((name) => [name, WORKERS])),
      handlers: { plain: handle, undo: { handle, onCancel }, strict: { handle, onCancel, cancelOnFailure: true } },
    });
  }

  queueName(queue: string): string {
    return `${queue}-${this.name}`;
  }

  request(workflow: Workflow): JobRequest {
    const { type = 'plain', group, keepSlot = false, queue = 'main', priority, isTagged, children } = workflow;
    return {
      type,
      priority,
      queue: this.queueName(group === undefined ? queue : GROUPS[group]!.queue),
      group: group === undefined ? undefined : { key: GROUPS[group]!.key, limit: this.limits[group]!, keepSlot },
      payload: workflow,
      meta: { tag: isTagged ? this.name : '-' },
      maxAttempts: 3,
      backoff: { baseMs: this.waitMs, capMs: this.waitMs },
      children: children?.map((child) => this.request(child)),
    };
  }

  async #handle(job: Job<Workflow>, ctx: WorkflowContext): Promise<void> {
    const { steps = [], endless } = job.payload;
    this.deliveries++;
    if (!this.started.has(job.id)) {
      this.started.add(job.id);
      this.advances++;
      if (endless) this.endlessStarts++;
    }
    if (endless) return this.#continueEndlessly(job.payload, ctx);
    await this.keptSlots.onDelivery(job);
    for (const [i, step] of steps.entries()) {
      await this.#runStep(step, `step-${i}`, job.id, ctx);
      await ctx.step(`done-${i}`, () => ++this.advances);
    }
  }

  #runStep(
    { kind, children = [], hasTimeout, needsResults }: Step,
    name: string,
    jobId: string,
    ctx: WorkflowContext,
  ): PromiseLike<unknown> {
    const requests = children.map((child) => this.request(child));
    const fanOut = (jobs = requests, suffix = '') => ctx.children(name + suffix, jobs, hasTimeout && { timeoutMs: this.waitMs / 2 });
    const signal = () => ctx.waitForSignal(`${name}-signal`, { signal: 'go' });
    switch (kind) {
      case 'sleep':
        return ctx.sleep(name, this.waitMs);
      case 'signal':
        return signal();
      case 'retry':
        return ctx.step(name, () => this.#failOnce(`${jobId} ${name}`));
      case 'fail':
        throw new DiscardJob('on purpose');
      case 'children':
        return needsResults ? fanOut().results() : fanOut();
      case 'race':
        return ctx.race([fanOut(), signal(), ctx.sleep(`${name}-sleep`, 2 * this.waitMs)]);
      case 'join':
        return Promise.all(requests.map((request, i) => fanOut([request], `-${i}`)));
      case 'flood':
        return fanOut(children.flatMap((child) => times(FLOOD.children, () => ({ ...this.request(child), payload: FLOOD }))));
    }
  }

  #failOnce(step: string): void {
    if (this.#failedSteps.has(step)) return;
    this.#failedSteps.add(step);
    throw new Error('the first attempt fails');
  }

  async #continueEndlessly(workflow: Workflow, ctx: WorkflowContext): Promise<void> {
    // In memory, the operator would otherwise never get a turn.
    await setImmediate();
    if (!this.isEndless) return;
    const successor = this.request(workflow);
    const leaf = this.request({ ...workflow, endless: 'leaf' });
    const enqueueSuccessor = () => ctx.step('again', async () => (await ifPossible(this.queue.enqueue(successor)))?.id);
    if (workflow.endless === 'chain') await ctx.children('next', [successor]);
    if (workflow.endless === 'loop') {
      for (let round = 0; round < LOOP_ROUNDS && this.isEndless; round++) await ctx.children(`round-${round}`, [leaf]);
      if (this.isEndless) await enqueueSuccessor();
    }
    if (workflow.endless === 'relay') {
      await enqueueSuccessor();
      await ctx.children('leaves', [leaf, leaf]);
    }
  }
}
