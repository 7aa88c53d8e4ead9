import type { KitChapter } from '../kit-case.js';
import { badArguments } from './arguments.js';
import { backlog } from './backlog.js';
import { broadcasts } from './broadcasts.js';
import { bulkCalls } from './bulk-calls.js';
import { cancel } from './cancel.js';
import { children } from './children.js';
import { claim } from './claim.js';
import { cleanUps } from './clean-ups.js';
import { clocks } from './clocks.js';
import { combinedWaits } from './combined-waits.js';
import { dedupe } from './dedupe.js';
import { delayed } from './delayed.js';
import { durability } from './durability.js';
import { earlierErrors } from './earlier-errors.js';
import { deleteJob, updateJob } from './edits.js';
import { expectedStates } from './expected-states.js';
import { enqueue } from './enqueue.js';
import { events } from './events.js';
import { exactNames } from './exact-names.js';
import { exporting } from './exporting.js';
import { extend } from './extend.js';
import { filters } from './filters.js';
import { forget } from './forget.js';
import { groupHolds } from './group-holds.js';
import { groupOverrides } from './group-overrides.js';
import { groups } from './groups.js';
import { keptSlots } from './kept-slots.js';
import { lease } from './lease.js';
import { lifecycle } from './lifecycle.js';
import { limits } from './limits.js';
import { list } from './list.js';
import { longPoll } from './long-poll.js';
import { maxActive } from './max-active.js';
import { meta } from './meta.js';
import { moving } from './moving.js';
import { movingComposed } from './moving-composed.js';
import { outcomes } from './outcomes.js';
import { owners } from './owners.js';
import { pause } from './pause.js';
import { promote } from './promote.js';
import { prune } from './prune.js';
import { queueRetention } from './queue-retention.js';
import { queueStates } from './queue-states.js';
import { ranks } from './ranks.js';
import { rate } from './rate.js';
import { reap } from './reap.js';
import { records } from './records.js';
import { quietChanges } from './quiet-changes.js';
import { redrive } from './redrive.js';
import { refund } from './refund.js';
import { repeat } from './repeat.js';
import { restart } from './restart.js';
import { retention } from './retention.js';
import { schedules } from './schedules.js';
import { settle } from './settle.js';
import { settleRaces } from './settle-races.js';
import { signals, signalWaits } from './signals.js';
import { steps } from './steps.js';
import { storedLeases } from './stored-leases.js';
import { timedPause } from './timed-pause.js';
import { twoClients } from './two-clients.js';
import { types } from './types.js';
import { unique } from './unique.js';
import { cleanUpWalk, composedWalk, heldWalk, managedWalk, walk } from './walk.js';
import { waitsForOthers } from './waits-for-others.js';

/** The chapters of the kit, in the order in which an adapter is usually written. */
export const chapters: readonly KitChapter[] = [
  lifecycle,
  badArguments,
  enqueue,
  dedupe,
  meta,
  claim,
  types,
  longPoll,
  delayed,
  lease,
  settle,
  repeat,
  limits,
  earlierErrors,
  extend,
  reap,
  storedLeases,
  cancel,
  promote,
  redrive,
  list,
  prune,
  forget,
  pause,
  backlog,
  queueStates,
  schedules,
  rate,
  clocks,
  events,
  durability,
  restart,
  moving,
  twoClients,
  settleRaces,
  exactNames,
  walk,
  steps,
  groups,
  maxActive,
  unique,
  children,
  outcomes,
  groupHolds,
  refund,
  signals,
  signalWaits,
  combinedWaits,
  movingComposed,
  composedWalk,
  retention,
  deleteJob,
  updateJob,
  expectedStates,
  quietChanges,
  bulkCalls,
  filters,
  queueRetention,
  timedPause,
  owners,
  records,
  broadcasts,
  ranks,
  keptSlots,
  waitsForOthers,
  groupOverrides,
  managedWalk,
  heldWalk,
  cleanUps,
  cleanUpWalk,
  exporting,
];
