// Threads and processes load this file, and RxJS is optional, so it imports only Node.
import { setMaxListeners } from 'node:events';

/** The part of an RxJS `Observable` that identifies it and the type of its values. */
export interface ObservableLike<T> {
  /** orchd subscribes once, and unsubscribes if the work is aborted. */
  subscribe(observer: { next(value: T): void; error(error: unknown): void; complete(): void }): { unsubscribe(): void };
  /** It is never called. TypeScript infers `T` from it. */
  forEach(next: (value: T) => void): unknown;
}

/** A value, or an Observable whose last value is used. */
export type OrObservable<T> = T | ObservableLike<T>;

/** What a function can return to produce a `T`: the value, an Observable, or a promise of either. */
export type Eventual<T> =
  | T
  | ObservableLike<T>
  // Without this member, a wrong result of an async function causes a very long type error.
  | Promise<T | ObservableLike<T>>
  | PromiseLike<T | ObservableLike<T>>;

/** Its signal unsubscribes. It is read only for an Observable, because a context creates its signal on first use. */
export interface SignalScope {
  readonly signal?: AbortSignal;
}

/** This is how RxJS recognizes an Observable. `subscribe` alone would also match a Redis client. */
export function isObservable(value: object): value is ObservableLike<unknown> {
  const source = value as { subscribe?: unknown; lift?: unknown };
  return typeof source.subscribe === 'function' && typeof source.lift === 'function';
}

/** Subscribes if user code has returned an Observable or a promise of one, and resolves with its last value. Other values pass through. */
export function lastValue(returned: unknown, scope?: SignalScope): unknown {
  if (typeof returned !== 'object' || returned === null) return returned;
  if (typeof (returned as { then?: unknown }).then === 'function')
    return Promise.resolve(returned).then((value) => lastValue(value, scope));
  if (!isObservable(returned)) return returned;
  const signal = scope?.signal;
  let subscription: { unsubscribe(): void } | undefined;
  let abort: () => void;
  return new Promise((resolve, reject) => {
    let last: unknown;
    abort = () => reject(signal!.reason as Error);
    signal?.throwIfAborted();
    // All jobs of a batch and all parallel steps share one signal.
    if (signal) setMaxListeners(0, signal);
    signal?.addEventListener('abort', abort);
    subscription = returned.subscribe({ next: (value) => (last = value), error: reject, complete: () => resolve(last) });
  }).finally(() => {
    signal?.removeEventListener('abort', abort);
    subscription?.unsubscribe();
  });
}
