import { maskerFor } from '@orchd/api/safe-text';
import type { OutboundRequest } from './send-request.js';

/** Of the body: enough for the reason, and short in a list of jobs. */
const SHOWN = 500;

/** What a server said that refused a request, as text in a line. What the request had shown to it as secret, servers like to repeat. */
export function refusalText(status: number, body: string, { url, headers }: Pick<OutboundRequest, 'url' | 'headers'>): string {
  const text = maskerFor({ url: url.href, headers })(body)
    // Control characters would reach the terminal of a reader.
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim();
  const shown = text.length > SHOWN ? `${text.slice(0, SHOWN).toWellFormed()}...` : text;
  return `the answer was ${status}${shown === '' ? '' : `: ${shown}`}`;
}
