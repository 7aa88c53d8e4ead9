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
/** The headers that describe quotas. The `*` stands for `limit`, `remaining` or `reset`. */
const QUOTA_HEADERS = [
  ...['x-ratelimit-*', 'x-rate-limit-*', 'ratelimit-*', 'x-ratelimit-*-requests', 'x-ratelimit-*-tokens'],
  ...['requests', 'tokens', 'input-tokens', 'output-tokens'].map((unit) => `anthropic-ratelimit-${unit}-*`),
];
/** A duration as Go prints it, such as `6m0s` or `20ms`. */
const DURATION = /^(\d{1,15}(\.\d+)?(ms|[hms])){1,4}$/;
const UNIT_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
/** APIs send a reset as seconds from now, as Unix seconds or as Unix milliseconds. Only its magnitude shows which one it is. */
const UNIX_SECONDS_FROM = 1e8;
const UNIX_MS_FROM = 1e11;

interface Quota {
  readonly reset: string;
  /** Null if the response does not report it. */
  readonly remaining: number | null;
}

/**
 * Reads how long a response asks its client to wait: from `Retry-After-Ms` or `Retry-After`, or else from the reset of an exhausted quota,
 * as in `X-RateLimit-Reset` or `RateLimit`. Returns a delay in milliseconds between one second and one day, or null if the headers are
 * missing or invalid. If a header is repeated or several quotas are exhausted, the longest delay applies.
 */
export function retryAfterMs({ headers }: ResponseWithHeaders): number | null {
  // The server's own clock is used if possible, because it may differ from this machine's.
  const now = dateOf(valuesOf(headers, 'date')[0] ?? '') ?? Date.now();
  const delaysOf = (values: readonly string[], numberToMs: (value: number) => number): number[] =>
    values.flatMap((value) => (NUMBER.test(value) ? numberToMs(Number(value)) : (durationOf(value) ?? untilDate(value, now) ?? [])));
  const quotas = [...QUOTA_HEADERS.flatMap((pattern) => listedQuotas(headers, pattern)), ...ietfQuotas(headers)];
  const resetsWith = (remaining: number | null): number[] => {
    const resets = quotas.filter((quota) => quota.remaining === remaining).map(({ reset }) => reset);
    return delaysOf(resets, (reset) => untilReset(reset, now));
  };
  const delays = [
    delaysOf(valuesOf(headers, 'retry-after-ms'), (ms) => ms),
    delaysOf(valuesOf(headers, 'retry-after'), (seconds) => seconds * 1000),
    resetsWith(0),
    // If it is unknown which quota is exhausted, the shortest reset applies. A wrong guess then costs one request instead of a day.
    resetsWith(null)
      .sort((a, b) => a - b)
      .slice(0, 1),
  ].find(({ length }) => length > 0);
  return delays === undefined ? null : Math.min(Math.round(Math.max(...delays, SHORTEST_MS)), LONGEST_MS);
}

/** Each header lists one value per quota, in the same order. */
function listedQuotas(headers: object, pattern: string): Quota[] {
  const list = (field: string): string[] => valuesOf(headers, pattern.replace('*', field));
  const [limits, counts, resets] = [list('limit'), list('remaining').map(countOf), list('reset')];
  if (counts.length > 0 && counts.every((count) => count !== null && count > 0)) return [];
  const quotas = resets.map((reset, i) => ({ reset, remaining: counts.length === resets.length ? (counts[i] ?? null) : null }));
  // In a list, a limit of 0 marks a quota that does not apply. Its remaining count is always 0.
  return quotas.filter((_, i) => quotas.length === 1 || limits[i] !== '0');
}

/** Reads `"burst";r=0;t=5, "day";r=90;t=3600`, and `limit=10, remaining=0, reset=5` of earlier drafts. */
function ietfQuotas(headers: object): Quota[] {
  const withoutNames = textOf(headers, 'ratelimit').replace(/"(\\.|[^"\\])*"/g, '');
  return withoutNames.split(/,(?! *(?:limit|remaining|reset)=)/).map((item) => ({
    reset: /\b(?:t|reset)=([^;, ]*)/.exec(item)?.[1] ?? '',
    remaining: countOf(/\b(?:r|remaining)=([^;, ]*)/.exec(item)?.[1] ?? ''),
  }));
}

function countOf(value: string): number | null {
  return NUMBER.test(value) ? Math.floor(Number(value)) : null;
}

function durationOf(value: string): number | null {
  if (!DURATION.test(value)) return null;
  return [...value.matchAll(/([\d.]+)([a-z]+)/g)].reduce((ms, [, amount, unit]) => ms + Number(amount) * UNIT_MS[unit!]!, 0);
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
  const text = textOf(headers, name);
  return text === '' ? [] : text.split(SEPARATOR).map((value) => value.trim());
}

function textOf(headers: object, name: string): string {
  const found: unknown =
    'get' in headers && typeof headers.get === 'function'
      ? (headers as Headers).get(name)
      : Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1];
  const lines = [found].flat().filter((line) => typeof line === 'string' || typeof line === 'number');
  return lines.join(',');
}
