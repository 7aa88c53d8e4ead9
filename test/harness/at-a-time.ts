/** Calls a function for each item with limited concurrency. Thousands of simultaneous connections would overflow the listen backlog. */
export async function atATime<T>(count: number, items: Iterable<T>, call: (item: T) => Promise<unknown>): Promise<void> {
  const rest = items[Symbol.iterator]();
  const caller = async () => {
    for (let next = rest.next(); !next.done; next = rest.next()) await call(next.value);
  };
  await Promise.all(Array.from({ length: count }, caller));
}
