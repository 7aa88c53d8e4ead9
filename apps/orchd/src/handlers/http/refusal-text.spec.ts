import { describe, expect, it } from '@jest/globals';
import { refusalText } from './refusal-text.js';

const url = new URL('https://me:open%20sesame@example.org/hook?api_key=k-123');
const text = (body: string, headers = {}): string => refusalText(400, body, { url, headers });

describe('the error of a rejected request', () => {
  it('contains the response of the server, on one line of limited length', () => {
    expect(text('{\r\n  "error": "no such\u001b[31m customer"\n}\n')).toBe('the response was 400: { "error": "no such [31m customer" }');
    expect(text('x'.repeat(10_000)).length).toBeLessThan(600);
    expect(text('')).toBe('the response was 400');
  });

  it('omits secrets that the request contained', () => {
    const headers = { Authorization: 'Bearer abc.def', Cookie: 'sid=12345', 'x-api-key': 'hunter2', accept: 'text/plain' };
    const said = text('k-123 abc.def 12345 hunter2 text/plain open sesame open%20sesame bWU6b3BlbiBzZXNhbWU=', headers);
    expect(said).toBe('the response was 400: [secret] [secret] [secret] [secret] text/plain [secret] [secret] [secret]');
  });
});
