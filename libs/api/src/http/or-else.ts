/** Resolves with the fallback if the lookup fails or takes too long. */
export function orElse<T>(lookup: Promise<T>, fallback: T, patienceMs: number): Promise<T> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, patienceMs, fallback);
    void lookup.then(resolve, () => resolve(fallback)).finally(() => clearTimeout(timer));
  });
}
