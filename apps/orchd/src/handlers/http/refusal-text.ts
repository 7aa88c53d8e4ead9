import { maskerFor } from '@orchd/api/safe-text';
import type { OutboundRequest } from './send-request.js';

/** This much of the body is enough to show the reason, and still fits in a list of jobs. */
const MAX_BODY_CHARACTERS = 500;

/** Describes a failed response in one line. The request's secrets are masked, because servers often echo them. */
export function refusalText(status: number, body: string, { url, headers }: Pick<OutboundRequest, 'url' | 'headers'>): string {
  const text = maskerFor({ url: url.href, headers })(body)
    // Control characters would reach the terminal of a reader.
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim();
  const shown = text.length > MAX_BODY_CHARACTERS ? `${text.slice(0, MAX_BODY_CHARACTERS).toWellFormed()}...` : text;
  return `the response was ${status}${shown === '' ? '' : `: ${shown}`}`;
}
