import type { SavedPage, Transaction } from '@orchd/storage';
import type { SavedList } from '../../job/saved-values.js';

/** The saved value of a sleep or of a `ctx.children` call. */
export interface WaitState {
  /** How many children have been enqueued. */
  readonly count?: number;
  /** When the wait expires, by the storage's clock. It is absent while children are still being enqueued. */
  readonly until?: number;
  /** The job's counters in the delivery that started to wait. They show the next delivery whether the job was really released. */
  readonly starts?: number;
  readonly releases?: number;
}

export interface WaitRequest {
  readonly kind: 'sleep' | 'children';
  readonly name: string;
  /** The length of the sleep, or the timeout for the children. */
  readonly ms: number;
  readonly state: WaitState;
}

export interface ChildBatch {
  readonly name: string;
  /** The index of the first request among all requests of the `ctx.children` call. */
  readonly start: number;
  /** The JSON of each request. */
  readonly requests: readonly string[];
}

/** The requests behind the methods of `DurableContext`. */
export interface DurableCalls {
  listSteps: { argument: { cursor: string }; result: SavedPage };
  /** Rejects if another worker may have run the job since this delivery read its steps. */
  confirmLease: { argument: object; result: void };
  readStep: { argument: { key: string }; result: { text: string | null } };
  saveStep: { argument: { key: string; text: string; transaction?: Transaction }; result: void };
  /** The result is true if the job is now waiting, and false if the handler can continue. */
  wait: { argument: WaitRequest; result: boolean };
  addChildren: { argument: ChildBatch; result: void };
  /** A null `name` selects the children that the job was enqueued with. */
  listChildren: { argument: { name: string | null; cursor: string }; result: SavedList };
  /** The text is null if the child has been deleted. */
  readResult: { argument: { id: string }; result: { text: string | null } };
}
