import type { Job, WorkflowContext } from '@orchd/queue';
import type { CpuPayload } from './cpu-payload.js';
import { Sha256Chain } from './sha256-chain.js';

/*
 * Every thread that runs `cpu` jobs loads this file, so it imports only the hash chain at run time.
 */

/** This many rounds take about 0.5 ms, or about 10 ms before the code is compiled. */
const ROUNDS_PER_BEAT = 2000;
const PROGRESS_MS = 1000;

const chain = new Sha256Chain();

/** Returns the last digest of the chain, in hex. */
export function handle({ payload: { rounds, seed = '' } }: Job<CpuPayload>, ctx: WorkflowContext): string {
  let reportedAt = performance.now();
  chain.begin(seed);
  for (let done = 1; done < rounds;) {
    const slice = Math.min(ROUNDS_PER_BEAT, rounds - done);
    chain.advance(slice);
    done += slice;
    ctx.heartbeat();
    ctx.signal.throwIfAborted();
    if (performance.now() - reportedAt < PROGRESS_MS) continue;
    reportedAt = performance.now();
    ctx.progress((done / rounds) * 100, `${done} of ${rounds} rounds`);
  }
  return chain.digest();
}
