// libs/queue/src/workflow/saved/FORMAT.md describes these signals. They are listed here because the queue and the API both need them.
import { NO_RETRY_SIGNAL } from '../contract/signals.js';

/** A request to stop or move a wait is a signal, so that it is durable, moves with its job and is deleted with it. */
export const WAIT_CHANGE_SIGNAL = 'orchd:wait';
export const RETRY_FROM_SIGNAL = 'orchd:retry-from';
/** A child cannot save a value on its parent, so the copy that outlives the child is a signal. */
export const CLEAN_UP_RESULT_SIGNAL = 'orchd:cleanup-result';

type Scope = 'operate' | 'work';

interface ReservedSignal {
  /** The scopes that may send it over the storage stream. It is audited if the first one is `operate`. */
  readonly scopes: readonly [Scope, ...Scope[]];
  /** Whether its value is the application's data, which `redact` masks. */
  readonly hasUserData: boolean;
}

/** The signals that orchd sends for its own use. Applications cannot send or await them, and timelines omit them. */
export const RESERVED_SIGNALS: ReadonlyMap<unknown, ReservedSignal> = new Map<string, ReservedSignal>([
  [WAIT_CHANGE_SIGNAL, { scopes: ['operate'], hasUserData: false }],
  // A worker closes a request that its operator has not completed.
  [RETRY_FROM_SIGNAL, { scopes: ['operate', 'work'], hasUserData: false }],
  [NO_RETRY_SIGNAL, { scopes: ['work', 'operate'], hasUserData: false }],
  [CLEAN_UP_RESULT_SIGNAL, { scopes: ['work'], hasUserData: true }],
]);
