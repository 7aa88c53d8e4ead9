import { Header } from '@nestjs/common';
import type { HttpRequest } from '../http/http-message.js';

const MAX_STALE = /(?:^|,)\s*max-stale(?:="?(\d+)"?)?\s*(?:,|$)/i;

/** Without this header, a proxy could answer every request that has `max-stale` with its first response. */
export const NoStore = (): MethodDecorator => Header('cache-control', 'no-store');

/** How old the counts in the response may be. It is 0 by default, because a script may be waiting for the jobs that it has just enqueued. */
export function maxStaleMs({ headers }: HttpRequest): number {
  const match = MAX_STALE.exec(headers['cache-control'] ?? '');
  return match ? 1000 * Number(match[1] ?? Infinity) : 0;
}
