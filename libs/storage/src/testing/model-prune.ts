import assert from './assert.js';
import type { PrunePolicy } from '../contract/index.js';
import { isFinal, type ModelJob } from './model-job.js';

const PRUNED_PER_CALL = 1000;

/** R16: returns how many jobs one `prune` call deletes. */
export function prunable(jobs: readonly ModelJob[], policy: PrunePolicy, mono: number): number {
  const finished = jobs.filter(({ state }) => state === 'done' || state === 'cancelled');
  const tooOld = finished.filter((job) => isOlder(job, policy.keepFinishedMs, mono)).length;
  const tooMany = policy.keepFinished === 0 ? 0 : finished.length - policy.keepFinished;
  const dead = jobs.filter((job) => job.state === 'dead' && isOlder(job, policy.keepDeadMs, mono)).length;
  return Math.min(PRUNED_PER_CALL, Math.max(tooOld, tooMany, 0) + dead);
}

/** Asserts that no deleted job is younger than a kept job to which the same limit applies. */
export function assertOldest(gone: readonly ModelJob[], kept: readonly ModelJob[]): void {
  for (const job of gone) {
    assert.ok(isFinal(job.state), `the pruned job ${job.id} was final, not ${job.state}`);
    for (const peer of kept) {
      if (!isFinal(peer.state) || (peer.state === 'dead') !== (job.state === 'dead')) continue;
      assert.ok(peer.finished!.latest >= job.finished!.earliest, `${peer.id} is pruned before the younger ${job.id}`);
    }
  }
}

/** The walk never uses a limit that equals a job's age, or one for which a restart has made the answer uncertain. */
function isOlder(job: ModelJob, limitMs: number, mono: number): boolean {
  return limitMs !== 0 && mono - job.finished!.latest > limitMs;
}
