/** An HTTP response of `fetch`, axios, got, undici or `node:http`, or any other object that has its headers. */
export interface ResponseWithHeaders {
  readonly headers: object;
}

/** `Retry-After: 0` or a date in the past must not cause a burst of requests. */
const SHORTEST_MS = 1000;
/** A faulty server must not be able to stop a queue for years. */
const LONGEST_MS = 86_400_000;
const NUMBER = /^\d{1,15}(\.\d+)?$/;
/** The three date formats of RFC 9110, 5.6.7, and ISO 8601. `Date.parse` alone would read `1.5` as a day in 2001. */
const ZONED_DATE = /^([A-Z][a-z]{2,8}, [\w: -]{18,22} (GMT|UTC|[+-]\d{4})|\d{4}-\d\d-\d\dT[\d:.]{5,18}(Z|[+-]\d\d:?\d\d))$/;
const ASCTIME_DATE = /^[A-Z][a-z]{2} [A-Z][a-z]{2} {1,2}\d\d? [\d:]{8} \d{4}$/;
/** Clients join repeated headers with commas. The comma after the name of a day is part of a date. */
const SEPARATOR = /(?<!^[A-Z][a-z]{2,8}|[ ,][A-Z][a-z]{2,8}),/;
/** The prefixes of the headers `reset` and `remaining`, which describe a quota. */
const QUOTA_PREFIXES = ['x-ratelimit-', 'x-rate-limit-', 'ratelimit-'];
/** APIs send a reset as seconds from now, as Unix seconds or as Unix milliseconds. Only its magnitude shows which one it is. */
const UNIX_SECONDS_FROM = 1e8;
const UNIX_MS_FROM = 1e11;

/**
 * Reads how long a response asks its client to wait: from `Retry-After`, or else from `X-RateLimit-Reset` unless that quota has requests
 * left. Returns a delay in milliseconds between one second and one day, or null if the headers are missing or invalid. If a header is
 * repeated, the longest delay applies.
 */
export function retryAfterMs({ headers }: ResponseWithHeaders): number | null {
  // The server's own clock is used if possible, because it may differ from this machine's.
  const now = dateOf(valuesOf(headers, 'date')[0] ?? '') ?? Date.now();
  const longest = (values: readonly string[], numberToMs: (value: number) => number): number | null => {
    const delays = values.flatMap((value) => (NUMBER.test(value) ? numberToMs(Number(value)) : (untilDate(value, now) ?? [])));
    return delays.length === 0 ? null : Math.min(Math.round(Math.max(...delays, SHORTEST_MS)), LONGEST_MS);
  };
  return (
    longest(valuesOf(headers, 'retry-after'), (seconds) => seconds * 1000) ?? longest(resetsOf(headers), (reset) => untilReset(reset, now))
  );
}

/** A quota with requests left is not the limit that was exceeded, and its reset may be an hour away. */
function resetsOf(headers: object): string[] {
  return QUOTA_PREFIXES.flatMap((prefix) => {
    const remaining = valuesOf(headers, `${prefix}remaining`);
    return remaining.length > 0 && remaining.every((value) => Number(value) >= 1) ? [] : valuesOf(headers, `${prefix}reset`);
  });
}

function untilReset(reset: number, now: number): number {
  if (reset < UNIX_SECONDS_FROM) return reset * 1000;
  return (reset < UNIX_MS_FROM ? reset * 1000 : reset) - now;
}

function untilDate(value: string, now: number): number | null {
  const at = dateOf(value);
  return at === null ? null : at - now;
}

function dateOf(value: string): number | null {
  const hasZone = ZONED_DATE.test(value);
  if (!hasZone && !ASCTIME_DATE.test(value)) return null;
  const at = Date.parse(hasZone ? value : `${value} GMT`);
  return Number.isNaN(at) ? null : at;
}

function valuesOf(headers: object, name: string): string[] {
  const found: unknown =
    'get' in headers && typeof headers.get === 'function'
      ? (headers as Headers).get(name)
      : Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1];
  const lines = [found].flat().filter((line) => typeof line === 'string' || typeof line === 'number');
  return lines.flatMap((line) => String(line).split(SEPARATOR)).map((value) => value.trim());
}
