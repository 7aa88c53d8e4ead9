const SLOW_MS = 3000;

/** Calls `onSlow` if a refresh takes 3 seconds. A hung service must not keep its all-clear until the requests time out. */
export function reportIfSlow<T>(refresh: Promise<T>, onSlow: () => void): Promise<T> {
  const timer = setTimeout(onSlow, SLOW_MS);
  return refresh.finally(() => clearTimeout(timer));
}

/** Tracks the requests of one refresh of the facts, so that a failed request never looks like good news. */
export class Refresh {
  /** The errors of the requests that have failed so far. */
  readonly failures: unknown[] = [];

  get isIncomplete(): boolean {
    return this.failures.length > 0;
  }

  /** Resolves with `earlier` if the request fails. A 400 does not count as a failure, because it means that the storage lacks the feature. */
  part<T, Earlier>(request: Promise<T>, earlier: Earlier): Promise<T | Earlier> {
    return request.catch((error: unknown) => {
      if ((error as { status?: number }).status !== 400) this.failures.push(error);
      return earlier;
    });
  }
}
