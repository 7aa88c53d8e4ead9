import type { StorageAdapter } from '../../contract/index.js';

const LEASE = { id: 'missing', epoch: 1 };

/** A valid call of every method of the contract. */
export const METHOD_CALLS: Readonly<Record<string, (adapter: StorageAdapter) => Promise<unknown>>> = {
  enqueue: (adapter) => adapter.enqueue([{ queue: 'default', type: 'kit', payload: '{}' }]),
  claim: (adapter) => adapter.claim({ queue: 'default', limit: 1, owner: 'kit', leaseMs: 1000 }),
  extend: (adapter) => adapter.extend([{ lease: LEASE }], 1000),
  ack: (adapter) => adapter.ack(LEASE),
  nack: (adapter) => adapter.nack(LEASE, { code: 'failed', message: 'no' }, { retryInMs: 0 }),
  release: (adapter) => adapter.release(LEASE),
  requeue: (adapter) => adapter.requeue(LEASE, 'hung'),
  reap: (adapter) => adapter.reap(1),
  get: (adapter) => adapter.get('missing'),
  list: (adapter) => adapter.list(),
  bareJobs: (adapter) => adapter.bareJobs([['missing', 'key']]),
  counts: (adapter) => adapter.counts(),
  queues: (adapter) => adapter.queues(),
  isPaused: (adapter) => adapter.isPaused('default'),
  refund: (adapter) => adapter.refund(LEASE),
  queueStates: (adapter) => adapter.queueStates(),
  schedules: (adapter) => adapter.schedules(),
  backlog: (adapter) => adapter.backlog(),
  readyDueJobs: (adapter) => adapter.readyDueJobs(),
  pendingJobs: (adapter) => adapter.pendingJobs(0),
  pause: (adapter) => adapter.pause('default'),
  resume: (adapter) => adapter.resume('default'),
  cancel: (adapter) => adapter.cancel('missing'),
  redrive: (adapter) => adapter.redrive('missing'),
  forget: (adapter) => adapter.forget('missing'),
  deleteJob: (adapter) => adapter.deleteJob('missing'),
  changeJobs: (adapter) => adapter.changeJobs(['missing'], { method: 'cancel' }),
  listRecords: (adapter) => adapter.listRecords('kit'),
  changeRecord: (adapter) => adapter.changeRecord({ kind: 'kit', name: 'a', text: '' }),
  broadcast: (adapter) => adapter.broadcast('kit', ''),
  prune: (adapter) => adapter.prune({ keepFinishedMs: 0, keepFinished: 0, keepDeadMs: 0 }),
};
