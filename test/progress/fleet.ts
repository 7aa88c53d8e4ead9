// A fleet is plain data: a few workflows and what an operator does to them. It stays valid without any optional field or list element.

/** The queue and the key of each group. A fleet refers to a group by its index. */
export const GROUPS = [
  { queue: 'main', key: 'a' },
  { queue: 'main', key: 'b' },
  { queue: 'other', key: 'c' },
] as const;

export interface Placement {
  readonly group?: number;
  readonly keepSlot?: true;
  /** The queue of a job without a group. */
  readonly queue?: 'other';
  readonly priority?: number;
}

export interface Workflow extends Placement {
  /** `undo` has an `onCancel`, and `strict` also has `cancelOnFailure`. */
  readonly type?: 'undo' | 'strict';
  /** Whether bulk actions select the job. */
  readonly isTagged?: true;
  readonly steps?: readonly Step[];
  /** The children that the job is enqueued with. */
  readonly children?: readonly Workflow[];
  /** Replaces the steps with work that creates more of the same work, until the operator stops it. A `leaf` does nothing. */
  readonly endless?: EndlessForm | 'leaf';
}

/** A `chain` continues as its own child, a `loop` has one child after another, and a `relay` enqueues its successor and then has children. */
export type EndlessForm = 'chain' | 'loop' | 'relay';

export const WAITS = ['sleep', 'signal', 'retry', 'fail'] as const;
export const FAN_OUTS = ['children', 'race', 'join'] as const;

export interface Step {
  /** A `flood` has six large copies of its child. They are enqueued in two batches, and a small storage has room for one. */
  readonly kind: (typeof WAITS | typeof FAN_OUTS)[number] | 'flood';
  readonly children?: readonly Workflow[];
  readonly hasTimeout?: true;
  /** Whether the parent fails if a child does. */
  readonly needsResults?: true;
}

export interface BulkAct {
  readonly kind: 'bulk';
  readonly action: 'cancel' | 'delete' | 'retry' | 'run';
  readonly children?: true;
  /** Enqueues so many jobs first that the action takes several pages. */
  readonly backlog?: Placement;
  /** Makes the backlog the children of a job that the action does not select. */
  readonly parent?: Pick<Placement, 'keepSlot'>;
}

export interface EndlessAct {
  readonly kind: 'endless';
  readonly form?: EndlessForm;
  readonly job: Workflow;
}

export type Act =
  | BulkAct
  | EndlessAct
  | { readonly kind: 'enqueue'; readonly job: Workflow; readonly copies?: number }
  | { readonly kind: 'cancel'; readonly children?: true; readonly force?: true; readonly all?: true }
  | { readonly kind: 'override'; readonly group?: number; readonly limit?: number }
  | { readonly kind: 'wait' | 'signal' | 'pause' | 'resume' };

export interface Fleet {
  /** The limit of each group. */
  readonly limits: readonly number[];
  /** Whether the storage is too small for a flood. It applies only to the memory storage. */
  readonly isSmall?: true;
  readonly acts: readonly Act[];
}

export interface Violation {
  readonly check: 'stuck' | 'starved' | 'started' | 'exceeded';
  readonly problem: string;
}

export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}
