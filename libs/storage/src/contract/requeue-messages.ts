import type { RequeueReason } from './storage-types.js';

/** The error message that the built-in storages store for a requeue, unless the caller provides one. */
export const REQUEUE_MESSAGES: Readonly<Record<RequeueReason, string>> = {
  hung: 'the worker stopped sending heartbeats',
  lease_expired: 'the lease expired before the job finished: its process died or lost its connection',
};
