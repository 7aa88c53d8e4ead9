import { nodeRequest, sendsBody, type HttpRequest } from './http-message.js';
import { isJsonObject } from '../validation/check.js';

const MAX_LENGTH = 64;

/**
 * Returns the text of a body that no parser has read, or an empty string if there is none. The headers alone do not show whether a body is
 * empty, so this consumes it. Returns null if the text is long, or if middleware has consumed it without parsing it.
 */
export async function unreadBody(request: HttpRequest): Promise<string | null> {
  if (!sendsBody(request)) return '';
  const { headers, body } = request;
  const stream = nodeRequest(request);
  if (stream.readableEnded) return body === undefined && Number(headers['content-length']) > 0 ? null : '';
  // On Express 4, a parser for another content type leaves an empty object.
  if (body !== undefined && !(isJsonObject(body) && Object.keys(body).length === 0)) return '';
  let text = '';
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    text += String(chunk);
    if (text.length > MAX_LENGTH) break;
  }
  stream.resume();
  return text.length > MAX_LENGTH ? null : text.trim();
}
