/**
 * Returns one value for all copies of this package. The service's bundle has one copy, and a custom adapter brings another.
 *
 * Some test runners fail a run that adds a global, so the value is kept on `process`. It is wrapped in a function, because Jest makes a deep
 * copy of `process`, which would break a map.
 */
export function processWide<T>(name: string, initial: T): T {
  const key = Symbol.for(`orchd.${name}`);
  const getShared = ((process as unknown as Record<symbol, () => T>)[key] ??= () => initial);
  return getShared();
}
