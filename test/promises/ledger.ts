import { appendFileSync } from 'node:fs';
import type { Job, JobGroup, JobState } from 'orchd';

/** One run of a job. */
export interface Delivery {
  readonly job: string;
  readonly epoch: number;
}

/** What a call does to its jobs. `update` changes the payload, and `reschedule` changes `runAt`. */
export type Verb = 'enqueue' | 'signal' | 'pauseGroup' | 'resumeGroup' | 'overrideGroup' | (typeof ANY_CHANGE)[number];
export const ANY_CHANGE = ['cancel', 'retry', 'run', 'update', 'reschedule', 'prioritize', 'delete'] as const;

export interface Request {
  readonly verb: Verb;
  readonly tenant: string;
  /** The job that the call addresses, if it addresses one. */
  readonly job?: string;
  /** Whether the call can also change jobs of the tenant that it does not report. */
  readonly spreads?: boolean;
  /** Whether a cancellation skips the clean-up. */
  readonly force?: boolean;
  readonly payload?: Payload;
  /** The value of a signal. */
  readonly vote?: number;
  /** Whether the value of the signal violates its schema. */
  readonly isInvalid?: boolean;
  /** The key of the group that the call pauses, resumes or overrides. */
  readonly group?: string;
  /** The overriding limit. It is absent if the call removes the override. */
  readonly limit?: number;
  /** A time before which the pause cannot expire. */
  readonly until?: number;
  /** For a bulk action, its filter and options, and the tenant's jobs just before it. */
  readonly bulk?: { readonly olderThanMs?: number; readonly states?: readonly JobState[]; readonly before: readonly Seen[] };
}

export interface Payload {
  readonly type: string;
  /** Increases with every request of a round. */
  readonly serial: number;
  /** The debounce key, the unique key, or the key of a group that must keep its order. */
  readonly key?: string;
  readonly sleepMs?: number;
  /** The timeout of each wait for a signal. */
  readonly timeoutMs?: number;
  /** Whether the waits for signals have a schema. */
  readonly isTyped?: boolean;
  /** The method of `Promise` that races the steps, and whether those have their own attempts. */
  readonly race?: 'race' | 'any';
  readonly hasAttempts?: boolean;
  readonly children?: readonly Child[];
  /** How long the handler works at most. */
  readonly workMs?: number;
  readonly resultLength?: number;
  readonly isUpdated?: boolean;
  /** What the handler does about `ctx.signal`. */
  readonly onSignal?: 'ignores' | 'returns' | 'throws';
}

export interface Child {
  readonly resultLength: number;
  readonly delayMs?: number;
  readonly isRemoved?: boolean;
  readonly cleansUp?: boolean;
}

/** A job as the operator has read it. */
export type Seen = Pick<Job, 'id' | 'state' | 'epoch' | 'waitsFor' | 'parent' | 'emptied' | 'removeOnDone' | 'cleanUp'> & {
  readonly dueInMs: number;
};

/** Everything that the operator and the handlers record, by the name of the event. */
export interface Facts {
  sent: { call: number } & Request;
  /** A rejected call has had no effect. A call with an unknown outcome can take effect at any later time. */
  answered: { call: number; outcome: 'ok' | 'rejected' | 'unknown'; jobs: readonly string[]; epoch?: number; code?: string };
  disrupted: { how: string };
  recovered: { how: string };
  /** The state of a job when the round is over. */
  ended: { job: string; errorCode?: string; isExpired: boolean } & Seen;
  /** The state of a job just after `untilEmpty` has resolved. */
  seenWhenEmpty: { job: string; type: string } & Seen;
  /** A wait has resolved with a result, or has rejected with the code. Without `isPlain`, it is a call of `enqueueAndWait`. */
  waited: { job: string; serial: number; isPlain: boolean; result?: number; code?: string; state?: JobState };
  /** A worker has received the announcement of a wait. */
  learnedOfWait: { job: string };
  /** A listener has received the event `dead`. */
  announced: { job: string };
  started: Delivery & {
    starts: number;
    requeues: number;
    tenant: string;
    payload: Payload;
    group?: JobGroup;
    startedAt: number;
    waitedMs: number;
    hasExpired: boolean;
  };
  stopped: Delivery & { error?: string };
  /** A scan has reached its last row, or has stopped before it because its signal had fired. */
  scanned: Delivery & { isComplete: boolean };
  /** A real process has not run for the last `ms`, because it was frozen or the machine was busy. */
  stalled: { ms: number };
  /** `onCancel` has been called. Such a delivery records neither `started` nor `stopped`. */
  cleaning: Delivery & { requeues: number };
  /** A clean-up has saved its step, after `ctx.stepValue` had returned this value of the handler's first step. */
  released: Delivery & { depositSavedBy?: number };
  cleanedUp: Delivery;
  stepStarted: Delivery & { step: string };
  stepStopped: Delivery & { step: string };
  /** `ctx.step` has returned the value that the delivery with the epoch `savedBy` saved. */
  stepSaved: Delivery & { step: string; savedBy: number };
  /** The handler has caught the failure of `step` in the epoch `failedIn`, and another step has started since. */
  fellBack: Delivery & { step: string; failedIn: number };
  /** The handler has caught the error of this attempt of a step. */
  caught: Delivery & { attempt: number };
  raced: Delivery & { winner: string };
  cursorRead: Delivery & { cursor: number };
  cursorSaved: Delivery & { cursor: number };
  sleeps: Delivery & { until: number };
  woke: Delivery;
  /** `ctx.waitForSignal` has returned. `vote` is null after a timeout. */
  signalled: Delivery & { wait: number; vote: number | null };
  outcomesRead: Delivery & { outcomes: { id: string; state: JobState; resultLength?: number }[] };
}

export type Recorder = <E extends keyof Facts>(event: E, fact: Facts[E]) => void;
export type Line<E extends keyof Facts = keyof Facts> = Facts[E] & { readonly event: E; readonly by: string; readonly at: number };
/** `seq` is the position in the ledger. An entry with a lower position was recorded earlier, in whichever process. */
export type Entry<E extends keyof Facts = keyof Facts> = Line<E> & { readonly seq: number };

/** Several processes can append to one file. Each line is written before the call returns, so a kill loses none. */
export function fileRecorder(file: string, by: string): Recorder {
  return (event, fact) => appendFileSync(file, `${JSON.stringify({ ...fact, event, by, at: Date.now() })}\n`);
}

export type Call = Request & Facts['answered'] & { readonly sent: number; readonly answered: number; readonly at: number };

/** The run of a handler's step that was then saved. The save proves that the delivery held its lease from `from` to `to`. */
export type Work = Entry<'started'> & { readonly step: string; readonly from: number; readonly to: number };

/** What happened in one round, in the order in which it was recorded. It is kept outside the storage under test. */
export class Ledger {
  readonly calls: readonly Call[];
  readonly work: readonly Work[];
  readonly #entries: readonly Entry[];
  readonly #index = new Map<string, Entry[]>();
  readonly #tenants = new Map<string, string>();

  constructor(lines: readonly Line[]) {
    this.#entries = lines.map((line, seq) => ({ ...line, seq }));
    for (const entry of this.#entries) {
      for (const key of 'job' in entry ? [entry.event, `${entry.event} ${entry.job}`] : [entry.event]) {
        if (!this.#index.get(key)?.push(entry)) this.#index.set(key, [entry]);
      }
    }
    const answers = new Map(this.all('answered').map((answer) => [answer.call, answer]));
    this.calls = this.all('sent').map((sent) => {
      const answer = answers.get(sent.call)!;
      return { ...sent, ...answer, sent: sent.seq, answered: answer.seq };
    });
    for (const { verb, jobs, tenant, bulk } of this.calls) {
      for (const job of verb === 'enqueue' ? jobs : (bulk?.before.map(({ id }) => id) ?? [])) {
        if (!this.#tenants.has(job)) this.#tenants.set(job, tenant);
      }
    }
    for (const { job, tenant } of this.all('started')) this.#tenants.set(job, tenant);
    this.work = this.all('stepStopped').flatMap(({ job, epoch, step, seq: to }) => {
      if (!this.all('stepSaved', job).some((saved) => saved.step === step && saved.savedBy === epoch)) return [];
      const from = this.all('stepStarted', job).find((run) => run.step === step && run.epoch === epoch)!.seq;
      const start = this.all('started', job).find((each) => each.epoch === epoch);
      return start ? [{ ...start, step, from, to }] : [];
    });
  }

  /** The entries of one event, for all jobs or for one. */
  all<E extends keyof Facts>(event: E, job?: string): readonly Entry<E>[] {
    return (this.#index.get(job === undefined ? event : `${event} ${job}`) ?? []) as unknown as Entry<E>[];
  }

  /** The calls that have succeeded. */
  confirmed(verb: Verb): Call[] {
    return this.calls.filter((call) => call.verb === verb && call.outcome === 'ok');
  }

  /** The calls that were sent before the position `before` and that may have changed the job. When in doubt, a call is included. */
  changes(job: string, verbs: readonly Verb[], before = Infinity): Call[] {
    return this.calls.filter((call) => {
      if (!verbs.includes(call.verb) || call.outcome === 'rejected' || call.sent > before) return false;
      const isOpen = call.spreads === true || (call.bulk !== undefined && call.outcome === 'unknown');
      return call.job === job || call.jobs.includes(job) || (isOpen && (this.#tenants.get(job) ?? call.tenant) === call.tenant);
    });
  }

  /** The entries that concern the jobs, and the disruptions between them, one per line. */
  history(jobs: readonly string[]): string {
    const calls = new Set(jobs.flatMap((job) => this.changes(job, ['enqueue', ...ANY_CHANGE])).map(({ call }) => call));
    for (const { call, job } of this.calls) if (job !== undefined && jobs.includes(job)) calls.add(call);
    const isShown = (entry: Entry): boolean => ('call' in entry ? calls.has(entry.call) : !('job' in entry) || jobs.includes(entry.job));
    const brief = (name: string, value: unknown): unknown => (name === 'before' ? undefined : value);
    const startAt = this.#entries[0]!.at;
    const lines = this.#entries.filter(isShown).map(({ seq: _seq, at, by, event, ...fact }) => {
      return `${String(at - startAt).padStart(7)} ms  ${by.padEnd(9)} ${event.padEnd(12)} ${JSON.stringify(fact, brief)}`;
    });
    return lines.join('\n');
  }
}
