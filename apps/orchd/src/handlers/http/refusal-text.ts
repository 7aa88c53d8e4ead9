import querystring from 'node:querystring';
import type { OutboundRequest } from './send-request.js';

/** Of the body: enough for the reason, and short in a list of jobs. */
const SHOWN = 500;
/** Names of headers whose values are secret. */
const SECRET = /auth|cookie|key|secret|token|signature|password/i;
const SHORTEST_SECRET = 4;
const SCHEME = /^(bearer|basic|token)$/i;

/** What a server said that refused a request, as text in a line. What the request had shown to it as secret, servers like to repeat. */
export function refusalText(status: number, body: string, { url, headers }: Pick<OutboundRequest, 'url' | 'headers'>): string {
  const values = Object.entries(headers).flatMap(([name, value]) => (SECRET.test(name) ? [value, ...value.split(/[\s;,=:]+/)] : []));
  const secrets = [...values, ...credentialsOf(url)].filter(({ length }) => length >= SHORTEST_SECRET).filter((word) => !SCHEME.test(word));
  const text = secrets
    .sort((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, '[secret]'), body)
    // Control characters would reach the terminal of a reader.
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim();
  const shown = text.length > SHOWN ? `${text.slice(0, SHOWN).toWellFormed()}...` : text;
  return `the answer was ${status}${shown === '' ? '' : `: ${shown}`}`;
}

/** Also as the header `Authorization: Basic` has them. */
function credentialsOf({ username, password }: URL): string[] {
  if (password === '') return [];
  const [user, plain] = [username, password].map((text) => querystring.unescape(text));
  return [password, plain!, Buffer.from(`${user}:${plain}`).toString('base64')];
}
