/** Returns one value for all copies of this package. The service's bundle has one copy, and a custom adapter brings another. */
export function processWide<T>(name: string, initial: T): T {
  return ((globalThis as Record<symbol, T>)[Symbol.for(`orchd.${name}`)] ??= initial);
}
