import { InvalidArgumentError } from '@orchd/storage/core';
import { timingSafeEqual } from 'node:crypto';
import type { HttpRequest } from '../http/http-message.js';
import { HttpProblem } from '../http/http-problem.js';

/** All scopes. They are independent, so `operate` does not include `read`. */
export const SCOPES = ['read', 'enqueue', 'work', 'operate'] as const;

/** A permission: to `read` jobs and statistics, to `enqueue` jobs, to `work` on jobs as a worker, or to `operate`, which is all the rest. */
export type Scope = (typeof SCOPES)[number];

/** Who sent a request, and what they may do. */
export interface Caller {
  /** Identifies the caller in the audit trail and on the dashboard. */
  readonly name: string;
  readonly scopes: readonly Scope[];
}

/** The caller of an API that has neither tokens nor an `identify` callback. */
export const ANONYMOUS: Caller = { name: 'anonymous', scopes: SCOPES };

const CALLER = Symbol('orchd:caller');

type Identified = HttpRequest & { [CALLER]?: Caller };

export function setCaller(request: Identified, caller: Caller): void {
  request[CALLER] = caller;
}

/** Returns the caller that `AccessGuard` identified. A request for one of the dashboard's files has no scopes. */
export function callerOf(request: Identified): Caller {
  return request[CALLER] ?? { ...ANONYMOUS, scopes: [] };
}

/** Returns a `forbidden` problem if the caller lacks the scope, or null. */
export function scopeProblem({ name, scopes }: Caller, scope: Scope): HttpProblem | null {
  if (scopes.includes(scope)) return null;
  return new HttpProblem('forbidden', `this call requires the scope ${scope}, but ${name} has ${scopes.join(', ') || 'no scopes'}`);
}

/** A bearer token with a name and a set of scopes. Two tokens can have the same name, so that one can replace the other. */
export interface NamedToken extends Caller {
  /** The secret that clients send as `Authorization: Bearer`: at least 16 printable ASCII characters. */
  readonly token: string;
}

/** A plain string is a token that has every scope and the name `api-token`. */
export type ApiToken = string | NamedToken;

const UNNAMED: Caller = { name: 'api-token', scopes: SCOPES };
const NAME = /^[A-Za-z0-9_.@-]{1,64}$/;
/** `{16,}` or `+` can exhaust the stack on a value of a few megabytes. */
const SECRET = /^[!-~]{16}[!-~]*$/;

/** Returns the owner of the token that a request carries, or null. The comparison does not reveal how much of a token was right. */
export function tokenOwner({ headers }: Pick<HttpRequest, 'headers'>, tokens: readonly ApiToken[]): Caller | null {
  if (tokens.length === 0) return null;
  const [, sent = ''] = /^bearer +(\S+)$/i.exec(headers.authorization ?? '') ?? [];
  const bytes = Buffer.from(sent);
  const match = tokens.find((token) => {
    const secret = secretOf(token);
    return bytes.length === Buffer.byteLength(secret) && timingSafeEqual(bytes, Buffer.from(secret));
  });
  if (match === undefined) return null;
  // The secret is left out, so that nothing that records a caller can leak it.
  return typeof match === 'string' ? UNNAMED : { name: match.name, scopes: match.scopes };
}

/** Throws an `InvalidArgumentError` unless all tokens are valid. Its message never contains a value, because that may be a secret. */
export function assertTokens(tokens: readonly ApiToken[]): void {
  for (const [index, token] of tokens.entries()) {
    const problem = typeof token === 'string' ? secretProblem(token) : namedTokenProblem(token, tokens);
    if (problem !== null) throw new InvalidArgumentError(`tokens[${index}]`, problem);
  }
}

export function secretProblem(secret: unknown): string | null {
  return typeof secret === 'string' && SECRET.test(secret) ? null : 'must have 16 or more printable ASCII characters and no whitespace';
}

function namedTokenProblem(named: NamedToken | undefined, all: readonly ApiToken[]): string | null {
  const { name, scopes, token } = named ?? {};
  if (typeof name !== 'string' || !NAME.test(name)) return 'must have a name of 1-64 of the characters A-Z a-z 0-9 _ . @ -';
  const isValid = scopes instanceof Array && scopes.length > 0 && scopes.every((scope) => SCOPES.includes(scope));
  if (!isValid) return `must have one or more of the scopes ${SCOPES.join(', ')}`;
  const isShared = all.filter((other) => secretOf(other) === token).length > 1;
  return secretProblem(token) ?? (isShared ? 'must not have the same secret as another token' : null);
}

function secretOf(token: ApiToken): string {
  return typeof token === 'string' ? token : token?.token;
}
