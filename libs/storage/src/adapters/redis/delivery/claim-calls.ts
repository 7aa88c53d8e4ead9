import type { ClaimRequest, Clock, JobRecord } from '../../../contract/index.js';
import { PendingClaims, type ClaimReply } from '../../../long-poll/pending-claims.js';
import type { WriteProbe } from '../connection/write-probe.js';
import { MAX_WEIGHT } from '../lua/script.js';
import { encodeOwner } from '../schema/format.js';
import { decodeClaimed, type ClaimedJob } from '../schema/record-codec.js';
import type { HeldLeases } from './held-leases.js';
import type { JobNotifier, StreamEnds } from './job-notifier.js';

/** How often one of the queues with a waiting claim is polled. Notifications are only missed if keys were changed manually. */
const SWEEP_MS = 2500;
/** How often a process that only waits for jobs checks the server and the namespace. */
const IDLE_PROBE_MS = 9000;

/** A claim for no jobs, which only promotes. The notifier then reports the streams that have received jobs. */
const PROMOTION: ClaimStep = { request: { queue: '', limit: 0, leaseMs: 0, owner: '' }, limit: 0, promote: true, mayDefer: true };

/** One request to `serve_claims`. A large or waiting claim consists of several. */
export interface ClaimStep {
  readonly request: ClaimRequest;
  readonly limit: number;
  /** Whether to promote due jobs first. Only the first step of a large claim does. */
  readonly promote: boolean;
  /** Whether to deliver nothing if more jobs are due than one step promotes. */
  readonly mayDefer?: boolean;
}

/**
 * The reply to one step. An empty duration means never. Null means that the step must be repeated, because earlier steps filled the reply
 * or too many jobs of other types were in the way.
 */
export type RawClaimReply =
  readonly [jobs: readonly ClaimedJob[], untilDue: string, ends: readonly string[], untilAllowed: string, isBehind?: 1] | null;

export interface ClaimStepReply {
  readonly raw: RawClaimReply;
  readonly claimedAt: string;
}

interface DecodedStep extends ClaimReply {
  /** Empty unless the step found no job in a queue that is neither paused nor at a limit. */
  readonly ends: StreamEnds;
}

interface ClaimerParts {
  readonly send: (step: ClaimStep) => Promise<ClaimStepReply>;
  readonly notifier: JobNotifier;
  readonly probe: WriteProbe;
  readonly held: HeldLeases;
  readonly clock: Clock;
  readonly release: (job: JobRecord) => Promise<void>;
}

/** Creates the claims of an adapter. What they cost while they wait does not depend on the number of queues. */
export function createClaims(parts: ClaimerParts): PendingClaims {
  const { clock, held, probe, release } = parts;
  let lastPolled = '';
  return new PendingClaims({
    clock,
    ask: (request, mayDefer) => claimNow(parts, request, mayDefer),
    promote: async () => decodeStep(await parts.send(PROMOTION), '') ?? { isBehind: true },
    // If the release fails, the lease expires instead.
    giveBack: (jobs) => Promise.all(jobs.map((job) => release(job).catch(() => held.ended(job)))),
    announce: null, // The notifier watches the streams, so other processes need not know which claims wait.
    sweep: {
      everyMs: SWEEP_MS,
      async run(queues) {
        void probe.refresh(IDLE_PROBE_MS);
        const sorted = queues.toSorted();
        lastPolled = sorted.find((queue) => queue > lastPolled) ?? sorted[0]!;
        return [lastPolled];
      },
    },
  });
}

/** Splits a large claim into steps so that no script blocks Redis. It stops at the first step that finds fewer jobs than requested. */
async function claimNow({ send, notifier, held, clock }: ClaimerParts, request: ClaimRequest, mayDefer: boolean): Promise<ClaimReply> {
  notifier.start();
  const jobs: JobRecord[] = [];
  for (;;) {
    const limit = Math.min(MAX_WEIGHT, request.limit - jobs.length);
    const sentAtMs = clock.monoMs();
    let reply: DecodedStep | null;
    try {
      reply = decodeStep(await send({ request, limit, promote: jobs.length === 0, mayDefer }), request.owner);
    } catch (error) {
      if (jobs.length > 0) return { jobs, lookAgainInMs: null };
      throw error;
    }
    if (reply === null) continue;
    const limitedQueue = request.maxActive === undefined ? undefined : request.queue;
    for (const job of reply.jobs) held.add(job, request.leaseMs, sentAtMs, limitedQueue);
    jobs.push(...reply.jobs);
    if (jobs.length === 0 && request.waitMs) notifier.watch(request.queue, reply.ends);
    if (reply.jobs.length < limit || jobs.length === request.limit) return { ...reply, jobs };
  }
}

/** Returns the arguments of `serve_claims` in claim.lua.ts. */
export function encodeClaims(processId: string, steps: readonly ClaimStep[]): string[] {
  const args = [processId];
  for (const { request, limit, promote, mayDefer } of steps) {
    const { queue, leaseMs, owner, rate, maxActive, types } = request;
    const limits = [String(rate?.jobs ?? 0), String(rate?.perMs ?? 0), String(maxActive ?? 0)];
    const typeList = types === undefined ? '' : ` ${types.toSorted().join(' ')} `;
    const promotion = mayDefer ? 'defer' : '1';
    args.push(queue, String(limit), String(leaseMs), encodeOwner(owner), promote ? promotion : '0', ...limits, typeList);
  }
  return args;
}

function decodeStep({ raw, claimedAt }: ClaimStepReply, owner: string): DecodedStep | null {
  if (raw === null) return null;
  const [jobs, untilDue, flatEnds, untilAllowed, isBehind] = raw;
  const ends: [string, string][] = [];
  for (let i = 0; i + 1 < flatEnds.length; i += 2) ends.push([flatEnds[i]!, flatEnds[i + 1]!]);
  const storedOwner = encodeOwner(owner).replace('\t', '');
  return {
    jobs: jobs.map((job) => decodeClaimed(job, claimedAt, storedOwner)),
    lookAgainInMs: untilAllowed === '' ? null : Number(untilAllowed),
    dueInMs: untilDue === '' ? null : Number(untilDue),
    isBehind: isBehind === 1,
    ends,
  };
}
