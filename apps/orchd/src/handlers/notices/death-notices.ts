// Posts a message to a chat when a job dies. The message is a job itself, so it outlasts a restart and an outage of the chat.
import { hasCode, type HandlerRegistry, type Job, type JobContext, type QueueService } from '@orchd/queue';
import { scheduleNameOf } from '@orchd/storage/internal';
import { allowing } from '../http/outbound-rules.js';
import { sendRequest } from '../http/send-request.js';
import { noticeText, type Notice } from './notice-text.js';

export const NOTICE = 'orchd.notice';

/** These attempts take about a day. */
const RETRIES = { maxAttempts: 105, backoff: { baseMs: 1000, capMs: 900_000 } };
/** They replace the service's limits, which may be too short for a chat. */
const LIMITS = { timeoutMs: 30_000, heartbeatTimeoutMs: 60_000 };

/** @param queueName the queue of the notices, which this process serves if it has workers */
export function postDeathNotices(queue: QueueService, registry: HandlerRegistry, url: URL, queueName: string): void {
  registry.register(NOTICE, ({ payload }: Job, ctx: JobContext) => post(url, payload as Notice, ctx.signal), LIMITS);
  registry.events.on('dead', async ({ id, type, error, finishedAt }) => {
    if (type === NOTICE) return;
    const payload: Notice = { id, type, error: headOf(error?.message ?? '') };
    const hour = new Date(finishedAt ?? Date.now()).toISOString().slice(0, 'YYYY-MM-DDTHH'.length);
    const schedule = scheduleNameOf(id);
    const dedupeKey = `${NOTICE} ${hour} ${schedule === null ? `type ${type}` : `schedule ${schedule}`}`;
    await queue.enqueue({ type: NOTICE, payload, queue: queueName, priority: 9, dedupeKey, ...RETRIES }).catch((failure: unknown) => {
      // Another death has already caused the notice of this hour.
      if (!hasCode(failure, 'conflict')) throw failure;
    });
  });
}

/** Later lines can hold personal data, and so can the body of a response, which an `http` job quotes in its first line. */
function headOf(message: string): string {
  return /^the response was \d+(?=: )|^.*/.exec(message)![0];
}

/** The URL is a secret. A response or a network error can quote it, so only the status or the error's code is kept. */
async function post(url: URL, notice: Notice, signal: AbortSignal): Promise<{ status: number }> {
  const body = JSON.stringify({ text: noticeText(notice) });
  const request = { method: 'POST', url, headers: { 'content-type': 'application/json' }, body };
  const { status } = await sendRequest(request, [allowing(url)], signal).catch(({ code }: NodeJS.ErrnoException) => {
    throw new Error(`the request to --notify-url failed: ${code ?? 'it was redirected, blocked or not answered'}`);
  });
  if (status < 200 || status >= 300) throw new Error(`the response of --notify-url was ${status}`);
  return { status };
}
