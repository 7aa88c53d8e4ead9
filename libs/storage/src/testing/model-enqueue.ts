import { keyHolder } from './model-composition.js';
import type { ModelJob, ModelRequest } from './model-job.js';

/** The job that answers one request of a batch. */
export interface Match {
  readonly job: ModelJob;
  readonly created: boolean;
}

/** R11, R21, R24: finds the existing job for each repeated request, and creates one for every other. Returns null for a conflict. */
export function matchRequests(
  stored: readonly ModelJob[],
  requests: readonly ModelRequest[],
  create: (request: ModelRequest, parent: ModelJob | undefined) => ModelJob,
): Match[] | null {
  const known = [...stored];
  const matches: Match[] = [];
  for (const request of requests) {
    const parentInBatch = matches[requests.findIndex(({ id }) => id === request.parent)];
    if (parentInBatch?.created === false) {
      matches.push(parentInBatch);
      continue;
    }
    const parent = known.find(({ id }) => id === request.parent);
    const holder = request.unique && keyHolder(known, request.type, request.unique.key);
    const byId = known.find(({ id }) => id === request.id);
    const byKey = known.find((job) => request.dedupeKey !== undefined && job.request.dedupeKey === request.dedupeKey);
    const earlier = byId ?? byKey;
    if (earlier !== undefined) {
      const isSame = request.fingerprint !== undefined && earlier.request.fingerprint === request.fingerprint;
      if (!isSame || earlier.parentSerial !== parent?.serial || (byKey !== undefined && byKey !== earlier)) return null;
    }
    const existing = holder ?? earlier;
    const job = existing ?? create(request, parent);
    if (existing === undefined) known.push(job);
    matches.push({ job, created: existing === undefined });
  }
  return matches;
}
