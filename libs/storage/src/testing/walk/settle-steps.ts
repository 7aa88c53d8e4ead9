import { LIMITS } from '../../contract/index.js';
import type { JobError, Lease, NackDisposition, RequeueReason, SignalWait, StorageAdapter } from '../../contract/index.js';
import type { Answer, Model } from '../model.js';
import { anyDelay, holdDuration, SIGNAL_NAMES } from './requests.js';
import type { Step, Walk } from './walk.js';

/** A call that settles a delivery. It is kept so that it can be repeated. */
interface SettleCall {
  readonly line: string;
  readonly lease: Lease;
  /** True if the call is durable when it resolves. `release` and `requeue` can resolve earlier. */
  readonly durable: boolean;
  readonly send: (adapter: StorageAdapter) => Promise<void>;
  readonly predict: (model: Model) => Answer<void>;
}

const REMEMBERED_CALLS = 20;
const calls = new WeakMap<Walk, SettleCall[]>();

export const settle: Step = async (walk) => {
  const lease = walk.anyLease();
  if (lease === undefined) return 'no lease yet';
  const call = anyCall(walk, walk.random.chance(0.03) ? { ...lease, epoch: lease.epoch + 1 } : lease);
  const made = calls.get(walk) ?? [];
  calls.set(walk, [...made, call].slice(-REMEMBERED_CALLS));
  return perform(walk, call);
};

/** Repeats a call, usually the latest one, as a worker does when the reply was lost (R4). */
export const repeatSettle: Step = async (walk) => {
  const made = calls.get(walk);
  if (made === undefined) return 'nothing to repeat';
  return perform(walk, walk.random.chance(0.6) ? made[made.length - 1]! : walk.random.pick(made));
};

/** Keeps `repeatSettle` from repeating the calls so far. */
export function forgetSettles(walk: Walk): void {
  calls.delete(walk);
}

async function perform(walk: Walk, call: SettleCall): Promise<string> {
  // An emptied job has lost its result, so a storage need not distinguish a repeat from another call with the same lease.
  if (walk.model.find(call.lease.id)?.emptied) return `${call.lease.id} is emptied`;
  const held = walk.model.extend(call.lease) !== 'lost';
  if (held) walk.markVolatile();
  const expected = call.predict(walk.model);
  await walk.same(call.send(walk.bench.adapter), expected);
  const done = 'value' in expected;
  if (held && done && call.durable) walk.markDurable();
  // The model must learn a requeue's epoch and backoff immediately. Other jobs are often not read back, because workers do not read them.
  if (!call.durable || walk.random.chance(0.5)) await walk.see(call.lease.id);
  return `${call.line} -> ${done ? 'done' : expected.rejected}`;
}

function anyCall(walk: Walk, lease: Lease): SettleCall {
  const weights = { ack: 5, nack: 5, release: 3, requeue: 4, wait: walk.composed ? 2 : 0 };
  const method = walk.random.weighted({ ...weights, hold: walk.holds ? 1 : 0, signal: walk.holds ? 4 : 0 });
  const call = CALLS[method](walk, lease);
  return { ...call, lease, line: `${method} ${lease.id}@${lease.epoch} ${call.line}` };
}

const CALLS = {
  ack: ackCall,
  nack: nackCall,
  release: releaseCall,
  requeue: requeueCall,
  wait: waitCall,
  hold: holdCall,
  signal: signalCall,
};

/** It is too large for the outcome of a child (R23). */
const LARGE_RESULT = 'x'.repeat(LIMITS.savedBytes + 1);

type CallParts = Omit<SettleCall, 'lease'>;

/** The choice depends only on the job, as it does for a handler with a remove option. */
function removes(walk: Walk, { id }: Lease): boolean {
  return walk.removes && id.startsWith('z');
}

function ackCall(walk: Walk, lease: Lease): CallParts {
  const isChild = walk.model.find(lease.id)?.request.parent !== undefined;
  const result = walk.random.pick([null, isChild ? LARGE_RESULT : '', '{"ok":true}']);
  const remove = removes(walk, lease);
  return {
    line: result === LARGE_RESULT ? 'a large result' : String(result),
    durable: true,
    send: (adapter) => adapter.ack(lease, result, { remove }),
    predict: (model) => model.ack(lease, result, remove),
  };
}

function nackCall(walk: Walk, lease: Lease): CallParts {
  const { random } = walk;
  const error: JobError = { code: random.pick(['failed', 'timeout', 'crashed']), message: random.pick(['no', 'not now']) };
  const disposition: NackDisposition = random.chance(0.2) ? { dead: true } : { retryInMs: anyDelay(walk) };
  const remove = removes(walk, lease);
  return {
    line: JSON.stringify([error, disposition]),
    durable: true,
    send: (adapter) => adapter.nack(lease, error, disposition, { remove }),
    predict: (model) => model.nack(lease, error, disposition, remove),
  };
}

function releaseCall(walk: Walk, lease: Lease): CallParts {
  const inMs = walk.random.chance(0.5) ? 0 : anyDelay(walk);
  return {
    line: String(inMs),
    durable: false,
    send: (adapter) => adapter.release(lease, inMs === 0 ? {} : { inMs }),
    predict: (model) => model.release(lease, inMs),
  };
}

function waitCall(walk: Walk, lease: Lease): CallParts {
  const inMs = anyDelay(walk) || LIMITS.durationMs;
  const waitsFor = walk.bench.capabilities.keptSlots && walk.random.chance(0.25) ? 'others' : 'children';
  return {
    line: `${inMs} for ${waitsFor}`,
    durable: false,
    send: (adapter) => (waitsFor === 'others' ? walk.bench.awaitOthers(lease, inMs) : adapter.release(lease, { inMs, forChildren: true })),
    predict: (model) => model.release(lease, inMs, waitsFor),
  };
}

function holdCall(walk: Walk, lease: Lease): CallParts {
  const inMs = holdDuration(walk);
  return {
    line: String(inMs),
    durable: false,
    send: (adapter) => adapter.release(lease, { inMs, holdGroup: true }),
    predict: (model) => model.holdGroup(lease, inMs),
  };
}

function signalCall(walk: Walk, lease: Lease): CallParts {
  const { random, model, bench } = walk;
  const waitFor = (name: string): SignalWait => {
    const received = model.find(lease.id)?.signals.filter((signal) => signal.name === name).length ?? 0;
    return { name, seen: random.between(Math.max(0, received - 1), received) };
  };
  const [inMs, first] = [anyDelay(walk) || holdDuration(walk), waitFor(random.pick(SIGNAL_NAMES))];
  const combines = (): boolean => bench.capabilities.combinedWaits === true && random.chance(0.4);
  const forSignal = combines() ? { ...first, others: SIGNAL_NAMES.filter((name) => name !== first.name).map(waitFor) } : first;
  const forChildren = combines();
  return {
    line: JSON.stringify([inMs, forSignal, forChildren]),
    durable: false,
    send: (adapter) => adapter.release(lease, { inMs, forSignal, forChildren }),
    predict: (current) => current.waitForSignal(lease, forSignal, inMs, forChildren),
  };
}

function requeueCall({ random }: Walk, lease: Lease): CallParts {
  const reason: RequeueReason = random.pick(['hung', 'lease_expired']);
  return {
    line: reason,
    durable: false,
    send: (adapter) => adapter.requeue(lease, reason),
    predict: (model) => model.requeue(lease, reason),
  };
}
