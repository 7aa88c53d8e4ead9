import { retryAfterMs } from '@orchd/queue';
import { VERSION } from '../../config/version.js';
import { allowing } from '../http/outbound-rules.js';
import { sendRequest } from '../http/send-request.js';
import { isNotice, noticeText } from './notice-text.js';

const TIMEOUT_MS = 30_000;
const BUSY = new Set([429, 503]);
/** Discord and many firewalls reject a request without a `User-Agent`. */
const HEADERS = { 'content-type': 'application/json', 'user-agent': `orchd/${VERSION}` };

/** The chat has responded with a status other than 2xx. */
export class NoticeRejected extends Error {
  /** @param waitMs how long a busy chat has asked its client to wait, or 0 */
  constructor(
    status: number,
    readonly waitMs: number,
  ) {
    super(`the response of --notify-url was ${status}`);
  }
}

/** The URL is a secret. A response or a network error can quote it, so only the status or the error's code is kept. */
export async function postNotice(url: URL, notice: unknown, signal: AbortSignal): Promise<{ status: number }> {
  if (!isNotice(notice)) throw new Error('the payload is not a notice, or this process lacks its encryption key');
  signal.throwIfAborted();
  const stop = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
  const request = { method: 'POST', url, headers: HEADERS, body: JSON.stringify({ text: noticeText(notice) }) };
  const response = await sendRequest(request, [allowing(url)], stop).catch(({ code }: NodeJS.ErrnoException) => {
    const reason = stop.aborted ? `no response within ${TIMEOUT_MS} ms` : code;
    throw new Error(`the request to --notify-url failed: ${reason ?? 'it was redirected, blocked or not answered'}`);
  });
  const { status } = response;
  if (status >= 200 && status < 300) return { status };
  throw new NoticeRejected(status, (BUSY.has(status) ? retryAfterMs(response) : null) ?? 0);
}
