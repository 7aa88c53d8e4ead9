import { Inject, Injectable, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import { timingSafeEqual } from 'node:crypto';
import { isObservable, lastValueFrom } from 'rxjs';
import { API_GUARDS, API_OPTIONS, isAccessChecked, type OrchdApiOptions } from './api-options.js';
import type { HttpRequest } from './http-message.js';
import { HttpProblem } from './http-problem.js';

type RequestHead = Pick<HttpRequest, 'method' | 'headers'>;

const FOREIGN =
  'a page from another origin cannot make changes; if this is the dashboard behind a proxy, make the proxy forward the Host header ' +
  'with its port (nginx: proxy_set_header Host $http_host), or set X-Forwarded-Host';

/**
 * Returns the reason to reject a request, or null. If there are tokens, the request must carry one. Otherwise `foreignProblem` applies.
 */
export function accessProblem(request: RequestHead, tokens: readonly string[]): HttpProblem | null {
  // A foreign page cannot know a token, so a valid token makes the origin check unnecessary.
  if (tokens.length === 0) return foreignProblem(request);
  if (hasToken(request, tokens)) return null;
  const message = 'the request must have the header Authorization: Bearer, with the token of this service';
  return new HttpProblem('unauthorized', message, { headers: { 'www-authenticate': 'Bearer' } });
}

/**
 * Returns a `foreign_origin` problem if a web page from another origin tries to make a change, or null.
 *
 * Browsers let any page send a POST without a body to any address, including loopback, and only hide the response. They identify the page
 * in headers that it cannot change and that other clients do not send: `Sec-Fetch-Site` for trusted addresses, and `Origin` for all.
 */
export function foreignProblem({ method, headers }: RequestHead): HttpProblem | null {
  const { origin, host, 'sec-fetch-site': site, 'x-forwarded-host': forwardedHost } = headers;
  if (method === 'GET' || method === 'HEAD' || (site === undefined && origin === undefined)) return null;
  if (site !== undefined) return site === 'same-origin' || site === 'none' ? null : new HttpProblem('foreign_origin', FOREIGN);
  // A proxy may have replaced Host, and each proxy may have added to X-Forwarded-Host.
  const hosts = [host, ...String(forwardedHost ?? '').split(',')];
  const page = hostOf(origin!);
  const isOwn = page !== null && hosts.some((name) => hostOf(origin!.replace(/\/\/.*/, `//${name?.trim()}`)) === page);
  return isOwn ? null : new HttpProblem('foreign_origin', FOREIGN);
}

/** Normalizes the host to lower case and removes a default port, which proxies often add. */
function hostOf(url: string): string | null {
  return URL.canParse(url) ? new URL(url).host : null;
}

/** The comparison takes constant time, so it does not reveal how much of a token was right. */
function hasToken({ headers }: RequestHead, tokens: readonly string[]): boolean {
  const [, sent = ''] = /^bearer +(\S+)$/i.exec(headers.authorization ?? '') ?? [];
  const bytes = Buffer.from(sent);
  return tokens.some((token) => bytes.length === Buffer.byteLength(token) && timingSafeEqual(bytes, Buffer.from(token)));
}

/** Marks the dashboard's files, which need no token because the page asks for it. */
export const PAGE = 'orchd:page';

@Injectable()
export class ApiGuard implements CanActivate {
  constructor(
    @Inject(API_OPTIONS) private readonly options: OrchdApiOptions,
    @Inject(API_GUARDS) private readonly guards: readonly CanActivate[],
    private readonly reflector: Reflector,
  ) {}

  async canActivate(context: ExecutionContext): Promise<boolean> {
    const request = context.switchToHttp().getRequest<HttpRequest>();
    const { options } = this;
    if (isAccessChecked(options)) return true;
    const needsToken = 'token' in options && !this.reflector.get<boolean>(PAGE, context.getClass());
    const problem = needsToken ? accessProblem(request, [options.token]) : foreignProblem(request);
    if (problem) throw problem;
    for (const guard of this.guards) {
      const allowed = guard.canActivate(context);
      if (!(await (isObservable(allowed) ? lastValueFrom(allowed) : allowed))) return false;
    }
    return true;
  }
}
