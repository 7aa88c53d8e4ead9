// Threads and processes load this file, so it must not import the storage package.

/**
 * The key of a group, of `unique` or of `debounce`. It is a non-empty string, a safe integer or a BigInt, and 42 is the same key as '42'.
 */
export type RequestKey = string | number | bigint;

const KEYED_OPTIONS = ['group', 'unique', 'debounce'] as const;

/** A fraction or an unsafe integer may have been rounded, which would merge the keys of different tenants. */
export function isKey(key: unknown): key is RequestKey {
  return typeof key === 'string' ? key !== '' : isInteger(key);
}

function isInteger(key: unknown): key is number | bigint {
  return Number.isSafeInteger(key) || typeof key === 'bigint';
}

/** Converts the numeric keys of a request or a schedule before it is compared, serialized or passed to middleware. It validates nothing. */
export function withStringKeys<T extends object>(request: T): T {
  const options = request as Partial<Record<(typeof KEYED_OPTIONS)[number], { readonly key?: unknown }>>;
  let converted = isInteger(options.group) ? { ...request, group: String(options.group) } : request;
  for (const name of KEYED_OPTIONS) {
    const key = options[name]?.key;
    if (isInteger(key)) converted = { ...converted, [name]: { ...options[name], key: String(key) } };
  }
  return converted;
}
