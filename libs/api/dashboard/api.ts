/** `…/` of a page at `…/dashboard`, so that it also works behind a proxy that serves orchd under a path. */
const ROOT = new URL('..', import.meta.url);
const TOKEN_KEY = 'orchd.token';
const PATIENCE_MS = 10_000;
/** What comes along when a token is copied out of a document: blanks, and invisible characters. */
const UNSEEN = /[\s\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]/g;

/** The service refused; the message is its own. */
export class Refusal extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    /** What is wrong, by field of the request. */
    readonly fields: Readonly<Record<string, string>> = {},
  ) {
    super(message);
  }
}

/** Kept for this tab, until it is closed. */
export function rememberToken(token: string): void {
  sessionStorage.setItem(TOKEN_KEY, token.replaceAll(UNSEEN, ''));
}

export function forgetToken(): void {
  sessionStorage.removeItem(TOKEN_KEY);
}

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN_KEY) !== null;
}

export type Query = Readonly<Record<string, string | number | undefined>>;

/**
 * One call of the API. Rejects with a {@link Refusal} for every answer but 2xx, and otherwise where there is none within ten seconds.
 *
 * @param query what is empty or absent is not sent
 */
export async function call<T>(method: 'GET' | 'POST' | 'PUT' | 'DELETE', path: string, query: Query = {}, json?: object): Promise<T> {
  const url = addressOf(path, query);
  const token = sessionStorage.getItem(TOKEN_KEY);
  // A token with other characters in it is a wrong one; as a header it would be an error of the browser's that says nothing.
  const headers = {
    ...(token !== null && { authorization: `Bearer ${token.replaceAll(/[^!-~]/g, '?')}` }),
    ...(json && { 'content-type': 'application/json' }),
  };
  const response = await fetch(url, { method, headers, body: JSON.stringify(json), signal: AbortSignal.timeout(PATIENCE_MS) });
  const body = (await response.json().catch(() => ({}))) as { code?: string; message?: string; fields?: Refusal['fields'] };
  if (!response.ok) throw new Refusal(response.status, body.code ?? '', body.message ?? `orchd answered ${response.status}`, body.fields);
  return body as T;
}

export function addressOf(path: string, query: Query = {}): URL {
  const url = new URL(path, ROOT);
  for (const [name, value] of Object.entries(query)) if (value !== undefined && value !== '') url.searchParams.set(name, String(value));
  return url;
}
