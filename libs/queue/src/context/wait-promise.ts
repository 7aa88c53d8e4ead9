interface Source {
  readonly outcome: Promise<unknown>;
  readonly onAwaited?: () => void;
}

const sources = new WeakMap<object, Source>();

/** The prototype of the promise of a wait, and of those that `then` derives from it. */
const PROTOTYPE = Object.assign(Object.create(Promise.prototype) as object, {
  then(this: Promise<unknown>, ...callbacks: Parameters<Promise<unknown>['then']>) {
    return adopt(Promise.prototype.then.apply(this, callbacks), { outcome: sources.get(this)!.outcome });
  },
});

// `await`, `then` and the combinators all read the constructor of a promise, which shows that somebody needs its outcome. They get `Promise`,
// so that they take exactly as long as for a plain one.
Object.defineProperty(PROTOTYPE, 'constructor', {
  get(this: object) {
    sources.get(this)?.onAwaited?.();
    return Promise;
  },
});

/**
 * Returns the promise that the handler gets for a wait. The handler may never await it, or what it derives with `then`, so the rejection of the
 * wait does not terminate the process.
 *
 * @param onAwaited is called whenever a callback is attached to the promise
 */
export function waitPromise<T>(outcome: Promise<T>, onAwaited: () => void): Promise<T> {
  return adopt(outcome.then(), { outcome, onAwaited });
}

function adopt<T>(promise: Promise<T>, source: Source): Promise<T> {
  sources.set(promise, source);
  source.outcome.catch(() => void Promise.prototype.then.call(promise, undefined, () => undefined));
  return Object.setPrototypeOf(promise, PROTOTYPE) as Promise<T>;
}
