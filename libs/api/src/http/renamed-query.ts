import type { HttpRequest } from './http-message.js';

/**
 * Returns the query with the declared parameters that the application has renamed, such as `olderThanMs`, under their original names.
 * Losing a filter would widen a bulk action. Changed values are kept, because they may restrict the call on purpose.
 */
export function undoRenaming({ url, query }: HttpRequest, declared: ReadonlyMap<string, unknown>): HttpRequest['query'] {
  const unknown = Object.keys(query).filter((key) => !declared.has(key));
  if (unknown.length === 0) return query;
  const sent = sentQuery(url);
  const restored = { ...query };
  const names = sentNames(url);
  for (const name of declared.keys()) {
    if (!names.has(name) || query[name] !== undefined) continue;
    const renamed = unknown.find((key) => !names.has(key) && withoutCase(key) === withoutCase(name));
    if (renamed === undefined) continue;
    // A value that was only converted, such as `true`, becomes a string again.
    const value = query[renamed];
    const isConverted = (typeof value === 'boolean' || typeof value === 'number') && String(value) === sent.get(name);
    restored[name] = isConverted ? sent.get(name) : value;
    delete restored[renamed];
  }
  return restored;
}

/** Returns the names of the parameters that the client has sent. Some query parsers accept a list as `name[]` or `name[0]`. */
export function sentNames(url: string): Set<string> {
  return new Set(Array.from(sentQuery(url).keys(), (key) => key.split('[', 1)[0]!));
}

function sentQuery(url: string): URLSearchParams {
  return new URLSearchParams(/\?(.*)/.exec(url)?.[1]);
}

function withoutCase(name: string): string {
  return name.replaceAll(/(?<=[a-z])[_-](?=[a-z])/gi, '').toLowerCase();
}
