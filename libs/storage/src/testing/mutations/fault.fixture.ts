import {
  OrchdError,
  type Clock,
  type ErrorCode,
  type JobExporter,
  type JobImporter,
  type JobRecord,
  type NewJob,
} from '../../contract/index.js';
import type { Lease, StatesOption, StorageAdapter } from '../../contract/index.js';
import type { KitChapter } from '../kit-case.js';

type Storage = StorageAdapter & JobExporter & JobImporter;

/** The public calls of a storage. */
export type Calls = Pick<Storage, keyof Storage>;

/**
 * Breaks a correct storage from the outside. The calls that it returns replace the original ones.
 * @param boot 0 for the first adapter on the data, and one higher for each reopening
 */
export type Fault = (sound: Calls, clock: Clock, boot: number) => Partial<Calls>;

/** A guarantee that a broken storage violates. */
export interface Mutation {
  readonly name: string;
  /** The chapter that must detect the fault. */
  readonly noticedBy: KitChapter;
  /** The start of the title of the one case in that chapter that must fail. */
  readonly rule: string;
  /** By default, an assertion of the case must fail. Use an error code if a valid call is rejected, or `hang` if a result never arrives. */
  readonly failsWith?: ErrorCode | 'hang';
  /** False if a random walk against the model does not reach the fault. */
  readonly walk?: false;
  readonly fault: Fault;
}

/** Wraps a storage in a fault. */
export function broken(sound: StorageAdapter, fault: Fault, clock: Clock, boot = 0): StorageAdapter {
  const calls = fault(sound as Storage, clock, boot);
  return new Proxy(sound, {
    get(target, name) {
      const value: unknown = Reflect.get(name in calls ? calls : target, name, target);
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}

/** Applies the fault only after the first restart. */
export function afterRestart(fault: Fault): Fault {
  return (sound, clock, boot) => (boot === 0 ? {} : fault(sound, clock, boot));
}

/** Changes the jobs that every call returns. */
export function shows(change: (job: JobRecord) => Partial<JobRecord>): Fault {
  const changed = (job: JobRecord): JobRecord => ({ ...job, ...change(job) });
  return (sound) => ({
    claim: (request) => sound.claim(request).then((jobs) => jobs.map(changed)),
    get: (id) => sound.get(id).then((job) => job && changed(job)),
    list: (query) => sound.list(query).then((page) => ({ ...page, jobs: page.jobs.map(changed) })),
    // A quiet call resolves with null.
    cancel: (id, options) => sound.cancel(id, options).then((job) => job && changed(job)),
    redrive: (id, options?: StatesOption) => sound.redrive(id, options).then((job) => job && changed(job)),
    forget: (id) => sound.forget(id).then(changed),
  });
}

/** Stores jobs with changed values, but returns them as they were requested. */
export function keeps(change: (job: NewJob) => Partial<NewJob>): Fault {
  return (sound, clock, boot) => {
    const requested = new Map<string, Partial<JobRecord>>();
    return {
      ...shows(({ id }) => requested.get(id) ?? {})(sound, clock, boot),
      async enqueue(jobs, options) {
        const outcomes = await sound.enqueue(
          jobs.map((job) => ({ ...job, ...change(job) })),
          options,
        );
        outcomes.forEach(({ id, created }, i) => {
          const fields = Object.keys(change(jobs[i]!)).map((field) => [field, jobs[i]![field as keyof NewJob]] as const);
          if (created) requested.set(id, Object.fromEntries(fields.filter(([, value]) => value !== undefined)));
        });
        return outcomes;
      },
    };
  };
}

/** Counts epochs differently. The underlying storage still receives its own epochs, so that nothing else breaks. */
export function countsEpochs(count: (job: JobRecord) => number): Fault {
  return (sound, clock, boot) => {
    const counted = new Map<string, number>();
    const own = ({ id, epoch }: Lease): Lease => ({ id, epoch: counted.get(`${id} ${epoch}`) ?? epoch });
    const showCounted = (job: JobRecord) => {
      const epoch = count(job);
      counted.set(`${job.id} ${epoch}`, job.epoch);
      return { epoch };
    };
    return {
      ...shows(showCounted)(sound, clock, boot),
      ack: (lease, ...rest) => sound.ack(own(lease), ...rest),
      nack: (lease, ...rest) => sound.nack(own(lease), ...rest),
      release: (lease, options) => sound.release(own(lease), options),
      requeue: (lease, reason, message) => sound.requeue(own(lease), reason, message),
      extend: (requests, leaseMs) =>
        sound.extend(
          requests.map((request) => ({ ...request, lease: own(request.lease) })),
          leaseMs,
        ),
    };
  };
}

export interface SettleCall {
  readonly lease: Lease;
  /** The verb, lease and arguments of the call. */
  readonly text: string;
  /** Makes the original call. */
  readonly call: () => Promise<void>;
  /** Reads the current state of the job. */
  readonly job: () => Promise<JobRecord | null>;
}

/** Replaces all four calls that settle a delivery. */
export function settles(answer: (settle: SettleCall) => Promise<void>): Fault {
  return (sound) => {
    const settle = (verb: string, lease: Lease, rest: unknown[], call: () => Promise<void>) =>
      answer({ lease, text: JSON.stringify([verb, lease.id, lease.epoch, ...rest]), call, job: () => sound.get(lease.id) });
    return {
      ack: (lease, result, options) => settle('ack', lease, [result], () => sound.ack(lease, result, options)),
      nack: (lease, error, disposition, options) =>
        settle('nack', lease, [error, disposition], () => sound.nack(lease, error, disposition, options)),
      release: (lease, options) => settle('release', lease, [options], () => sound.release(lease, options)),
      requeue: (lease, reason) => settle('requeue', lease, [reason], () => sound.requeue(lease, reason)),
    };
  };
}

export const leaseLost = (): OrchdError => new OrchdError('lease_lost', 'a fault of this test');
