const OUTCOME = Symbol('outcome');
const ON_AWAITED = Symbol('onAwaited');

interface CallPromise<T = unknown> extends Promise<T> {
  [OUTCOME]: Promise<unknown>;
  [ON_AWAITED]: () => void;
}

const ignore = (): void => undefined;

/** By the prototype that they extend. An application can replace the global `Promise`, as Bluebird and Zone.js do. */
const prototypes = new Map<Promise<unknown>, object>();

/** Builds the prototype of the promise of a step or a wait, and of those that `then` derives from it. */
function extend(base: Promise<unknown>): object {
  function then(this: CallPromise, ...callbacks: Parameters<Promise<unknown>['then']>): Promise<unknown> {
    const derived = base.then.apply(this, callbacks);
    this[OUTCOME].catch(() => void base.then.call(derived, undefined, ignore));
    return adopt(derived, this[OUTCOME], this[ON_AWAITED]);
  }
  // `await`, `then` and the combinators all read the constructor of a promise, which shows that its outcome is needed. They get the original
  // one, so that they take exactly as long as for a plain promise.
  function getConstructor(this: CallPromise): unknown {
    this[ON_AWAITED]();
    return base.constructor;
  }
  const prototype = Object.create(base, { then: { value: then, writable: true } }) as object;
  return Object.defineProperty(prototype, 'constructor', { get: getConstructor });
}

/**
 * Turns the promise of a step or a wait into the one that the handler gets. The handler may never await what it derives with `then`, so the
 * rejection of the call does not terminate the process.
 *
 * @param onAwaited is called whenever a callback is attached to the promise, or to one that is derived from it
 */
export function callPromise<T>(outcome: Promise<T>, onAwaited: () => void): Promise<T> {
  const promise = outcome.then();
  promise.catch(ignore);
  return adopt(promise, outcome, onAwaited);
}

function adopt<T>(promise: Promise<T>, outcome: Promise<unknown>, onAwaited: () => void): Promise<T> {
  const base = Object.getPrototypeOf(promise) as Promise<unknown>;
  const adopted = Object.setPrototypeOf(promise, prototypes.getOrInsertComputed(base, extend)) as CallPromise<T>;
  adopted[OUTCOME] = outcome;
  adopted[ON_AWAITED] = onAwaited;
  return adopted;
}
