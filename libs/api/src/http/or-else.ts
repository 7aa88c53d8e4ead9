import { setDeadline } from '@orchd/storage/internal';

/** Resolves with the fallback if the lookup fails or takes too long. */
export function orElse<T>(lookup: Promise<T>, fallback: T, patienceMs: number): Promise<T> {
  return new Promise((resolve) => {
    const cancel = setDeadline(patienceMs, () => resolve(fallback));
    void lookup.then(resolve, () => resolve(fallback)).finally(cancel);
  });
}
