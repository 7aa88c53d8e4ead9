import { InvalidArgumentError, LIMITS, QUEUE_PATTERN, type ClaimRate } from '@orchd/storage/core';
import { checkInteger, describePattern, refuseUnknownOptions } from '@orchd/storage/internal';
import { agreed, checkQueueRules, QUEUE_DEFAULTS, type DeclaredQueues, type QueueRules } from '../queue-rules.js';

export const DEFAULT_WORKERS = 16;

/** The workers and the limits of one queue. */
export interface QueueWorkers {
  /** How many of the queue's jobs this process runs at a time, from 1 to 10,000. */
  readonly workers: number;
  /**
   * Allows at most `jobs` deliveries in any period of `perMs`, across all processes that set a rate for the queue. Defaults to no limit.
   */
  readonly rate?: ClaimRate | undefined;
  /**
   * At most this many of the queue's jobs are active at a time, across all processes. A process without this option is counted but not
   * limited. From 1 to 100,000. Defaults to no limit.
   */
  readonly maxActive?: number | undefined;
}

/** All settings of one queue: its workers and limits, the defaults of its jobs, and its retention. */
export interface QueueDeclaration extends Omit<QueueWorkers, 'workers'>, QueueRules {
  /** How many of the queue's jobs each process with workers runs at a time, from 1 to 10,000. Defaults to 16. */
  readonly workers?: number | undefined;
}

/** An operator's replacement for some of a queue's settings. Null removes a limit, and undefined keeps the process's own setting. */
export interface QueueOverride {
  readonly workers?: number | undefined;
  readonly rate?: ClaimRate | null | undefined;
  readonly maxActive?: number | null | undefined;
}

type QueueTable = Readonly<Record<string, number | QueueDeclaration>>;

/** The queues that a pool serves, each with the settings in effect: its own, combined with an override. Both can change at run time. */
export class ServedQueues extends Map<string, QueueWorkers> {
  readonly #own = new Map<string, QueueWorkers>();
  readonly #declared = new Map<string, QueueDeclaration>();
  /** The queues that the pool's options specify. */
  readonly #listed: ReadonlyMap<string, number | QueueDeclaration>;
  #overrides: ReadonlyMap<string, QueueOverride> = new Map();
  #isStopped = false;

  /** Throws `invalid_argument` for an invalid option. */
  constructor(queues: QueueTable | undefined, workers: number | undefined) {
    super();
    const served = workersOf(queues, workers);
    this.#listed = new Map(Object.entries(queues ?? (workers === undefined ? {} : { default: workers })));
    for (const [queue, own] of served) this.configure(queue, own);
  }

  /** The total over all queues. */
  get workers(): number {
    return Array.from(this.values()).reduce((sum, queue) => sum + queue.workers, 0);
  }

  /** The settings from this process's code, without overrides. */
  get own(): ReadonlyMap<string, QueueWorkers> {
    return this.#own;
  }

  /** Whether an operator has stopped this process from claiming. */
  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Changes this process's own settings of a queue, and keeps those that `change` omits. */
  configure(queue: string, change: QueueWorkers): void {
    this.#own.set(queue, { ...this.#own.get(queue), ...change });
    this.#combine(queue);
  }

  /** Adds the queue of a feature module. The pool's options take precedence, because they belong to the deployment. */
  declare(queue: string, settings: QueueDeclaration): void {
    const feature = agreed(queue, this.#declared.get(queue), settings);
    this.#declared.set(queue, feature);
    const listed = this.#listed.get(queue) ?? {};
    const own: QueueDeclaration = typeof listed === 'number' ? { workers: listed } : listed;
    const { workers = feature.workers ?? DEFAULT_WORKERS, rate = feature.rate, maxActive = feature.maxActive } = own;
    this.configure(queue, { workers, rate, maxActive });
  }

  /** Replaces what operators have ordered. An override does not make the pool serve a queue, but it applies as soon as the pool does. */
  follow(overrides: ReadonlyMap<string, QueueOverride>, isStopped: boolean): void {
    this.#overrides = overrides;
    this.#isStopped = isStopped;
    for (const queue of this.#own.keys()) this.#combine(queue);
  }

  #combine(queue: string): void {
    const own = this.#own.get(queue);
    if (!own) return;
    const { workers = own.workers, rate = own.rate, maxActive = own.maxActive } = this.#overrides.get(queue) ?? {};
    // A process that has paused itself has a reason that the operator may not know, such as a lost connection.
    this.set(queue, {
      workers: own.workers === 0 || this.#isStopped ? 0 : workers,
      rate: rate ?? undefined,
      maxActive: maxActive ?? undefined,
    });
  }
}

/** Throws `invalid_argument` unless the value is a valid queue name. */
export function checkQueueName(field: string, name: unknown): void {
  if (typeof name === 'string' && QUEUE_PATTERN.test(name)) return;
  throw new InvalidArgumentError(field, `'${String(name)}' must be ${describePattern(QUEUE_PATTERN.source)}`);
}

function workersOf(queues: QueueTable | undefined, workers: number | undefined): ReadonlyMap<string, QueueWorkers> {
  if (queues === undefined)
    return new Map([['default', { workers: checkInteger('workers', workers ?? DEFAULT_WORKERS, 1, LIMITS.claim) }]]);
  if (workers !== undefined) throw new InvalidArgumentError('workers', 'cannot be combined with queues');
  const named = new Map<string, QueueWorkers>();
  for (const [name, own] of Object.entries(queues)) {
    checkQueueName('queues', name);
    named.set(name, splitDeclaration(name, own).served);
  }
  if (named.size === 0) throw new InvalidArgumentError('queues', 'must list at least one queue');
  return named;
}

/** Separates the settings that only workers need from the others. Throws `invalid_argument` for an invalid or unknown option. */
export function splitDeclaration(name: string, own: number | QueueDeclaration): { served: QueueWorkers; rules: QueueRules } {
  const field = `queues.${name}`;
  if (typeof own !== 'object' || own === null) return { served: queueWorkers(field, own), rules: {} };
  const { workers = DEFAULT_WORKERS, defaults, keepFinishedMs, keepFinished, keepDeadMs, keepDead, ...limits } = own;
  const rules = { defaults, keepFinishedMs, keepFinished, keepDeadMs, keepDead };
  checkQueueRules(field, rules);
  const misplaced = Object.keys(limits).find((option) => Object.hasOwn(QUEUE_DEFAULTS, option));
  if (misplaced) throw new InvalidArgumentError(`${field}.${misplaced}`, 'is an option of jobs, so it belongs in defaults');
  return { served: queueWorkers(field, { workers, ...limits }), rules };
}

/** @internal Throws `invalid_argument` unless the value maps the names of queues to their defaults and retention. */
export function assertQueueRules(field: string, queues: Readonly<Record<string, QueueRules>>): void {
  for (const [name, rules] of Object.entries(queues)) {
    checkQueueName(field, name);
    checkQueueRules(name, rules);
  }
}

/** Adds the rules of the option `queues`. Throws `invalid_argument` for an invalid or unknown option. */
export function declareAll(declared: DeclaredQueues, queues: QueueTable = {}): void {
  for (const [name, own] of Object.entries(queues)) declared.declare(name, splitDeclaration(name, own).rules);
}

/** Throws `invalid_argument` for an invalid or unknown option. */
export function queueWorkers(field: string, own: number | QueueWorkers): QueueWorkers {
  if (typeof own !== 'object' || own === null) return { workers: checkInteger(field, own, 1, LIMITS.claim) };
  const { workers, rate, maxActive, ...others } = own;
  refuseUnknownOptions(field, others);
  checkInteger(`${field}.workers`, workers, 1, LIMITS.claim);
  checkLimits(`${field}.`, { rate, maxActive });
  return rate === undefined ? { workers, maxActive } : { workers, rate, maxActive };
}

/** Throws `invalid_argument` with a field that starts with `prefix`. */
export function checkLimits(prefix: string, { rate, maxActive }: Omit<QueueWorkers, 'workers'>): void {
  if (maxActive !== undefined) checkInteger(`${prefix}maxActive`, maxActive, 1, LIMITS.maxActive);
  if (rate === undefined) return;
  if (typeof rate !== 'object' || rate === null) throw new InvalidArgumentError(`${prefix}rate`, 'must be { jobs, perMs }');
  const { jobs, perMs, ...more } = rate;
  refuseUnknownOptions(`${prefix}rate`, more);
  checkInteger(`${prefix}rate.jobs`, jobs, 1, LIMITS.rateJobs);
  checkInteger(`${prefix}rate.perMs`, perMs, 1, LIMITS.ratePerMs);
}
