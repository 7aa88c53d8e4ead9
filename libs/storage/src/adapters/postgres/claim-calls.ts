import { LIMITS, type ClaimRate, type ClaimRequest, type JobRecord } from '../../contract/index.js';
import type { ClaimReply } from '../../shared/pending-claims.js';
import { CommandBatcher } from './command-batcher.js';
import type { JobRow } from './job-fields.js';
import type { PostgresConnections, Run } from './postgres-connections.js';
import { decodeJob } from './row-codec.js';
import { CLAIM, LOCK_RATE, PROMOTE, RATE_ROOM, RATE_USED } from './sql/claim.js';

type ClaimRow = JobRow & { readonly until_due: number | null; readonly contended: boolean };

/** Roughly how long competing claims need to commit. A claim that lost its jobs to them polls again after this time. */
const CONTENDED_MS = 5;

/** Claims jobs. Concurrent claims with the same parameters share a statement, and the earliest claim is served first. */
export class ClaimCalls {
  readonly #connections: PostgresConnections;
  readonly #batchers = new Map<string, CommandBatcher<ClaimRequest, ClaimReply>>();

  constructor(connections: PostgresConnections) {
    this.#connections = connections;
  }

  async claim(request: ClaimRequest): Promise<ClaimReply> {
    const { queue, types, leaseMs, owner, rate } = request;
    if (rate !== undefined) return this.#claimAtRate(request, rate);
    const key = [queue, leaseMs, owner, ...(types ?? ['*'])].join(' ');
    let batcher = this.#batchers.get(key);
    if (batcher === undefined) {
      batcher = new CommandBatcher({
        send: (requests) => this.#claimTogether(requests),
        weigh: ({ limit }) => limit,
        limit: LIMITS.claim,
      });
      this.#batchers.set(key, batcher);
    }
    try {
      return await batcher.push(request);
    } finally {
      if (batcher.isIdle) this.#batchers.delete(key);
    }
  }

  async #claimTogether(requests: readonly ClaimRequest[]): Promise<ClaimReply[]> {
    const limit = requests.reduce((sum, request) => sum + request.limit, 0);
    const { jobs, lookAgainInMs } = await claimJobs(this.#connections.run, { ...requests[0]!, limit });
    let at = 0;
    return requests.map((request) => ({ jobs: jobs.slice(at, (at += request.limit)), lookAgainInMs }));
  }

  #claimAtRate(request: ClaimRequest, { jobs: maxJobs, perMs }: ClaimRate): Promise<ClaimReply> {
    const { queue } = request;
    return this.#connections.transaction('worker', async (run) => {
      await run(LOCK_RATE, [queue]);
      const [rate] = await run<{ room: number; until_room: number | null }>(RATE_ROOM, [queue, maxJobs, perMs]);
      if (rate!.room <= 0) return { jobs: [], lookAgainInMs: rate!.until_room };
      const reply = await claimJobs(run, { ...request, limit: Math.min(request.limit, rate!.room) });
      const startedAt = Math.max(...reply.jobs.map((job) => job.startedAt!));
      if (reply.jobs.length > 0) await run(RATE_USED, [queue, startedAt, reply.jobs.length, perMs]);
      return reply;
    });
  }
}

async function claimJobs(run: Run, { queue, limit, leaseMs, owner, types }: ClaimRequest): Promise<ClaimReply> {
  const claim = (isPromoted: boolean): Promise<ClaimRow[]> =>
    run<ClaimRow>(CLAIM, [queue, limit, leaseMs, owner, types ?? null, isPromoted]);
  let rows = await claim(false);
  if ((rows[0]!.until_due ?? 1) <= 0) {
    await run(PROMOTE);
    rows = await claim(true);
  }
  const { until_due, contended, id } = rows[0]!;
  // If no job was claimed, the statement returns one row with a null id.
  const jobs: JobRecord[] = id === null ? [] : rows.map(decodeJob);
  return { jobs, lookAgainInMs: contended ? CONTENDED_MS : until_due };
}
