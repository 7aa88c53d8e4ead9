import { sumBacklogs, sumQueueStates, type Backlog, type QueueStates, type StateCount } from '../../contract/index.js';
import type {
  ClaimRequest,
  ImportOutcome,
  JobCounts,
  JobRecord,
  JobState,
  ListQuery,
  MovedJob,
  PrunePolicy,
  QueueCounts,
} from '../../contract/index.js';
import type { DeliveryOp } from './delivery-ops.js';
import { encodeCalls, encodeNew, type EnqueueCall, type EnqueueReply } from './enqueue-calls.js';
import { encodeImport } from './import-calls.js';
import type { StreamEnds } from './job-notifier.js';
import { claim } from './lua/claim.lua.js';
import { deliver } from './lua/deliver.lua.js';
import { enqueue, enqueueNew } from './lua/enqueue.lua.js';
import { importJobs } from './lua/import.lua.js';
import { backlog, byQueue, counts, few, get, list, queues } from './lua/look.lua.js';
import { cancel, pause, promoteOne, redrive } from './lua/operate.lua.js';
import { forget, prune } from './lua/prune.lua.js';
import { reap } from './lua/reap.lua.js';
import { begin, probe } from './lua/session.lua.js';
import { decodeClaimed, decodeRecord, type ClaimedJob, type ShownJob } from './record-codec.js';
import type { Script } from './script.js';

/** Where scripts run. */
export interface ScriptRunner {
  run(script: Script, args: readonly string[]): Promise<unknown>;
}

/** How the namespace was found. */
export interface Beginning {
  readonly version: string;
  /** Nothing was marked as ours: the first use, or all of it is lost. */
  readonly fresh: boolean;
  readonly controlEnds: string;
  /** The indexes are to be made again: that was asked for, or the keys were lost. */
  readonly repairIsDue: boolean;
}

/** One look at a queue, asked of the claim script. */
export interface HandOut extends ClaimRequest {
  /** Due jobs are promoted once for each claim of the contract. */
  readonly promote: boolean;
}

/** Null where there was no look, as the jobs of other claims have filled the answer. */
export type HandOutReply = {
  readonly jobs: readonly JobRecord[];
  /** Until a delayed job is due, or the rate of this claim has room; null for neither. */
  readonly lookAgainInMs: number | null;
  readonly ends: StreamEnds;
} | null;

export interface Reaping {
  /** Jobs that were taken away. */
  readonly reaped: number;
  /** Leases that had ended. */
  readonly ended: number;
  readonly redisMs: number;
  /** How often the clock of Redis was set so far, and by how much since the last call. */
  readonly jumps: string;
  readonly jumpMs: number;
}

/** Of a backlog: queues, entries that one call looks at, and calls for each queue. */
const BACKLOG_QUEUES = 1000;
const BACKLOG_STEP = 500;
const BACKLOG_STEPS = 10;
/** Of the counts by queue: jobs of one state that are looked at, and how many in one call. */
const COUNTED = 10_000;
const COUNT_STEP = 1000;

/** With the instant and the process beside it, a piece of a hash. */
const OWNER_LENGTH = 32;

type BacklogPart = readonly [type: string, ready: number, oldestAt: string];

/** A job, or why an operator's verb was refused: its state, or that there is none. */
export type Operated = JobRecord | JobState | 'missing';

export interface ListStep {
  readonly cursor: string | null;
  readonly limit: number;
  /** Ids to look at. */
  readonly budget: number;
  readonly state?: JobState | undefined;
  readonly queue?: string | undefined;
  readonly type?: string | undefined;
  readonly brief?: boolean | undefined;
  readonly order?: ListQuery['order'];
}

/** The scripts as functions: arguments in, replies out, nothing else. */
export class ScriptCalls {
  readonly #runner: ScriptRunner;
  readonly #process: string;

  constructor(runner: ScriptRunner, processId: string) {
    this.#runner = runner;
    this.#process = processId;
  }

  async begin(): Promise<Beginning> {
    return beginning(await this.#runner.run(begin, []));
  }

  async probe(): Promise<Beginning> {
    return beginning(await this.#runner.run(probe, []));
  }

  /** Resolves, as `claim` and `deliver` do, when it is answered, with what reads the answer: one reply for each call. */
  async enqueue(calls: readonly EnqueueCall[]): Promise<() => readonly EnqueueReply[]> {
    const args = encodeNew(calls);
    if (args === null) {
      const replies = (await this.#runner.run(enqueue, encodeCalls(calls))) as EnqueueReply[];
      return () => replies;
    }
    const reply = (await this.#runner.run(enqueueNew, args)) as EnqueueReply;
    return () => calls.map(() => reply);
  }

  async importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return (await this.#runner.run(importJobs, encodeImport(jobs, epochFloor))) as ImportOutcome[];
  }

  /** @param vanished called when a stream had vanished */
  async claim(handOuts: readonly HandOut[], vanished: () => void): Promise<() => readonly HandOutReply[]> {
    const args = [this.#process];
    for (const { queue, limit, leaseMs, owner, promote, rate, types } of handOuts)
      args.push(
        queue,
        String(limit),
        String(leaseMs),
        shortOwner(owner),
        promote ? '1' : '0',
        String(rate?.jobs ?? 0),
        String(rate?.perMs ?? 0),
        types === undefined ? '' : ` ${types.toSorted().join(' ')} `,
      );
    const [at, hasVanished, ...replies] = (await this.#runner.run(claim, args)) as [string, number, ...(ClaimedReply | null)[]];
    if (hasVanished === 1) vanished();
    return () => replies.map((reply) => reply && handOutReply(reply, at));
  }

  async deliver(ops: readonly DeliveryOp[]): Promise<() => readonly number[]> {
    const replies = (await this.#runner.run(deliver, ops.flat())) as number[];
    return () => replies;
  }

  /** @param expected see `reap.lua.ts` */
  async reap(expected: readonly string[], leaseMs: number, randoms: readonly number[]): Promise<Reaping> {
    const args = [...expected, String(leaseMs), String(randoms.length), ...randoms.map(String)];
    const [reaped, ended, at, jumps, jumpMs] = (await this.#runner.run(reap, args)) as [number, number, string, string, string];
    return { reaped, ended, redisMs: Number(at), jumps, jumpMs: Number(jumpMs) };
  }

  /** For the first of the ids: as many as one reply should carry, at least one. */
  async get(ids: readonly string[], brief = false): Promise<(JobRecord | null)[]> {
    const jobs = (await this.#runner.run(get, [brief ? '1' : '0', ...ids])) as (ShownJob | null)[];
    return jobs.map((shown) => shown && decodeRecord(shown));
  }

  async list({ cursor, limit, budget, state, queue, type, brief, order }: ListStep): Promise<JobPageStep> {
    const args = [cursor ?? '', String(limit), String(budget), state ?? '', queue ?? '', type ?? '', brief ? '1' : '0', order ?? 'oldest'];
    const [jobs, rest] = (await this.#runner.run(list, args)) as [ShownJob[], string];
    return { jobs: jobs.map(decodeRecord), rest: rest === '' ? null : rest };
  }

  /** The ids of all jobs in a state, in no order; null where there are more than `most`. */
  async few(state: JobState, most: number): Promise<string[] | null> {
    return (await this.#runner.run(few, [state, String(most)])) as string[] | null;
  }

  async counts(): Promise<JobCounts> {
    const sizes = (await this.#runner.run(counts, [])) as [number, number, number, number, number, number];
    const [delayed, ready, active, done, dead, cancelled] = sizes;
    return { delayed, ready, active, done, dead, cancelled };
  }

  /** By name; those with nothing to tell are left out. */
  async queues(): Promise<QueueCounts[]> {
    const [used, paused] = (await this.#runner.run(queues, [])) as [[string, number, number][], string[]];
    const counts = new Map(used.map(([queue, ready, active]) => [queue, { queue, paused: false, ready, active }]));
    for (const queue of paused) {
      const { ready, active } = counts.get(queue) ?? { ready: 0, active: 0 };
      counts.set(queue, { queue, paused: true, ready, active });
    }
    const told = [...counts.values()].filter(({ paused, ready, active }) => paused || ready + active > 0);
    return told.sort((one, other) => (one.queue < other.queue ? -1 : 1));
  }

  /** Only ready and active jobs stand by queue in Redis: the others are looked at one by one. */
  async queueStates(): Promise<QueueStates> {
    const [totals, used] = await Promise.all([this.counts(), this.queues()]);
    const parts: StateCount[] = [];
    for (const { queue, ready, active } of used)
      parts.push({ queue, state: 'ready', jobs: ready }, { queue, state: 'active', jobs: active });
    const others = ['delayed', 'done', 'dead', 'cancelled'] as const;
    for (const state of others) {
      for (let rank = 0; rank < Math.min(totals[state], COUNTED); rank += COUNT_STEP) {
        const found = (await this.#runner.run(byQueue, [state, String(rank), String(rank + COUNT_STEP - 1)])) as [string, number][];
        for (const [queue, jobs] of found) parts.push({ queue, state, jobs });
      }
    }
    const partial = others.filter((state) => totals[state] > COUNTED);
    return sumQueueStates(parts, partial);
  }

  /** Of the queues with the most to do, and of each the jobs that are next. */
  async backlog(): Promise<Backlog[]> {
    const busy = (await this.queues()).filter(({ ready }) => ready > 0).sort((one, other) => other.ready - one.ready);
    const found = await Promise.all(busy.slice(0, BACKLOG_QUEUES).map(({ queue }) => this.#backlogOf(queue)));
    return sumBacklogs(found.flat());
  }

  async #backlogOf(queue: string): Promise<Backlog[]> {
    const found: BacklogPart[] = [];
    let [priority, after] = ['', ''];
    for (let step = 0; step < BACKLOG_STEPS && (step === 0 || priority !== ''); step++) {
      const args = [queue, String(BACKLOG_STEP), priority, after];
      const [parts, ...next] = (await this.#runner.run(backlog, args)) as [BacklogPart[], string, string];
      found.push(...parts);
      [priority, after] = next;
    }
    return found.map(([type, ready, oldestAt]) => ({ queue, type, ready, oldestAt: Number(oldestAt), hasMore: priority !== '' }));
  }

  /** False where too many are paused already. */
  async pause(queue: string, paused: boolean): Promise<boolean> {
    return (await this.#runner.run(pause, [queue, paused ? '1' : '0'])) === 1;
  }

  async cancel(id: string): Promise<Operated> {
    return operated(await this.#runner.run(cancel, [id]));
  }

  async promote(id: string): Promise<Operated> {
    return operated(await this.#runner.run(promoteOne, [id]));
  }

  async redrive(id: string): Promise<Operated> {
    return operated(await this.#runner.run(redrive, [id]));
  }

  async forget(id: string): Promise<Operated> {
    return operated(await this.#runner.run(forget, [id]));
  }

  async prune({ keepFinishedMs, keepFinished, keepDeadMs }: PrunePolicy, limit: number): Promise<number> {
    return (await this.#runner.run(prune, [keepFinishedMs, keepFinished, keepDeadMs, limit].map(String))) as number;
  }
}

export interface JobPageStep {
  readonly jobs: JobRecord[];
  /** Where to go on, null at the end. */
  readonly rest: string | null;
}

function beginning(reply: unknown): Beginning {
  const [version, fresh, controlEnds, repaired] = reply as [string, number, string, number];
  return { version, fresh: fresh === 1, controlEnds, repairIsDue: repaired === 0 };
}

type ClaimedReply = readonly [jobs: readonly ClaimedJob[], untilDue: string, ends: readonly string[], untilRoom: string];

function handOutReply([jobs, untilDue, flatEnds, untilRoom]: ClaimedReply, at: string): HandOutReply {
  const ends: [string, string][] = [];
  for (let i = 0; i + 1 < flatEnds.length; i += 2) ends.push([flatEnds[i]!, flatEnds[i + 1]!]);
  const waits = [untilDue, untilRoom].filter((wait) => wait !== '');
  return {
    jobs: jobs.map((job) => decodeClaimed(job, at)),
    lookAgainInMs: waits.length === 0 ? null : Math.min(...waits.map(Number)),
    ends,
  };
}

/** For people who look into Redis; short enough for its field. */
function shortOwner(owner: string): string {
  return owner.replace(/[^!-~]/g, '_').slice(0, OWNER_LENGTH);
}

function operated(reply: unknown): Operated {
  return typeof reply === 'string' ? (reply as JobState | 'missing') : decodeRecord(reply as ShownJob);
}
