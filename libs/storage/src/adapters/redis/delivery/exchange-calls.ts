import { OrchdError } from '../../../contract/index.js';
import type { ScriptRunner } from '../lua/script.js';
import { encodeClaims, type ClaimStep, type ClaimStepReply, type RawClaimReply } from './claim-calls.js';
import { weighOp, type DeliveryOp } from './delivery-ops.js';
import { exchange } from './exchange.lua.js';

/** What a worker asks of the `exchange` script. */
export type WorkerCall = DeliveryOp | ClaimStep;
/** A `DeliveryReply` for an operation, or the reply to a claim. */
export type WorkerReply = number | ClaimStepReply;

type ClaimReplies = readonly [claimedAt: string, streamWasMissing: number, ...replies: RawClaimReply[]];
/** A string is the error message of a half that failed. */
type ExchangeReply = readonly [operations: readonly number[] | string | null, claims: ClaimReplies | string | null];

export function isOperation(call: WorkerCall): call is DeliveryOp {
  return Array.isArray(call);
}

export function weighWorkerCall(call: WorkerCall): number {
  return isOperation(call) ? weighOp(call) : call.limit;
}

/**
 * Returns the size of the first of two concurrent batches. Dividing the claims lets some workers run while Redis serves the others. A single
 * claim stays with the operations, because a second call would return no job sooner.
 */
export function splitBetweenClaims(calls: readonly WorkerCall[]): number {
  const claimsAt = calls.flatMap((call, at) => (isOperation(call) ? [] : [at]));
  return claimsAt[Math.ceil(claimsAt.length / 2)] ?? calls.length;
}

/**
 * Sends operations and claims in one script call, and resolves with a reply or an error for each. The claims decode their own replies, after
 * the next batch has been sent.
 *
 * @param repair called if the indexes may be incomplete
 */
export async function exchangeAll(
  runner: ScriptRunner,
  processId: string,
  calls: readonly WorkerCall[],
  repair: () => void,
): Promise<(WorkerReply | Error)[]> {
  const args = [''];
  const steps: ClaimStep[] = [];
  for (const call of calls) {
    if (isOperation(call)) args.push(...call);
    else steps.push(call);
  }
  args[0] = String(args.length - 1);
  if (steps.length > 0) args.push(...encodeClaims(processId, steps));

  const [operations, claims] = (await runner.run(exchange, args)) as ExchangeReply;
  if (typeof operations === 'string' || typeof claims === 'string' || claims?.[1] === 1) repair();
  let nextOperation = 0;
  let nextClaim = 2;
  return calls.map((call) => {
    if (isOperation(call)) return typeof operations === 'string' ? failedPartway(operations) : operations![nextOperation++]!;
    return typeof claims === 'string' ? failedPartway(claims) : { raw: claims![nextClaim++] as RawClaimReply, claimedAt: claims![0] };
  });
}

function failedPartway(message: string): OrchdError {
  return new OrchdError('outcome_unknown', `the command failed in Redis and may have been partly applied: ${message}`);
}
