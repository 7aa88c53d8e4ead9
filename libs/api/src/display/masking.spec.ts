import { jest } from '@jest/globals';
import { escapeControls, maskJob, maskText } from './masking.js';

describe('escapeControls', () => {
  it('escapes bidi controls and other invisible characters', () => {
    expect(escapeControls('a\u202egpj.exe\u2066\u200b\u3164\u001b\u{e0041}')).toBe(
      'a\\u{202e}gpj.exe\\u{2066}\\u{200b}\\u{3164}\\u{1b}\\u{e0041}',
    );
  });

  it('keeps emoji and right-to-left scripts', () => {
    const text = '👩\u200d💻 ❤\ufe0f שלום می\u200cخواهم';
    expect(escapeControls(text)).toBe(text);
  });
});

describe('maskText', () => {
  it.each([
    ['GET https://me:p@ss@example.org/a@b failed', 'GET https://me:[secret]@example.org/a@b failed'],
    ['https://sk_live_1:@example.org', 'https://[secret]@example.org'],
    [
      '/hook?page=2&apiKey=k&X-Amz-Signature=s#access_token=t',
      '/hook?page=2&apiKey=[secret]&X-Amz-Signature=[secret]#access_token=[secret]',
    ],
    ['sent Cookie: a=1; b=2\nand more', 'sent Cookie: [secret]\nand more'],
    ['{"x-api-key":"k1","accept":"*/*"}', '{"x-api-key":"[secret]","accept":"*/*"}'],
    ['Bearer abc.def-1 has expired', 'Bearer [secret] has expired'],
  ])('masks %j', (text, masked) => expect(maskText(text)).toBe(masked));

  it.each(['duplicate key: 5', 'Basic authentication failed', 'https://example.org:8080/?author=me&keyword=x', 'mail to a@example.org'])(
    'keeps %j',
    (text) => expect(maskText(text)).toBe(text),
  );
});

describe('maskJob', () => {
  const payload = {
    url: 'https://me:open%20sesame@example.org/hook?key=query-key&page=2',
    headers: { Authorization: 'Token header-token', 'X-Auth': 123456, 'Idempotency-Key': 'order-7' },
    body: { client_secret: 'body-secret', form: 'password=x&user=me', json: '{"token":"inner-token"}', amount: 5 },
  };
  const echo = 'open sesame bWU6b3BlbiBzZXNhbWU= query-key header-token 123456 body-secret inner-token';

  it('masks the credentials of an http job in its payload and wherever they are repeated', () => {
    const job = { type: 'http', payload, error: { message: echo, at: 1 }, earlier_errors: [{ message: echo }], result: { body: echo } };
    const masked = echo.replace(/open sesame|\S+/g, '[secret]');
    expect(maskJob(job)).toEqual({
      type: 'http',
      payload: {
        url: 'https://me:[secret]@example.org/hook?key=[secret]&page=2',
        headers: { Authorization: '[secret]', 'X-Auth': '[secret]', 'Idempotency-Key': 'order-7' },
        body: { client_secret: '[secret]', form: 'password=[secret]&user=me', json: '{"token":"[secret]"}', amount: 5 },
      },
      error: { message: masked, at: 1 },
      earlier_errors: [{ message: masked }],
      result: { body: masked },
    });
  });

  it('does not take a string apart for each secret that it lacks', () => {
    const body = Array.from({ length: 500 }, (_, i) => ({ token: `device-${i}`, title: 'Your order' }));
    const split = jest.spyOn(String.prototype, 'split');
    const masked = maskJob({ type: 'http', payload: { body } });
    const calls = split.mock.calls.length;
    split.mockRestore();
    expect(masked.payload.body[499]).toEqual({ token: '[secret]', title: 'Your order' });
    expect(calls).toBeLessThan(2 * body.length);
  });

  it('masks the failure of a cancelled job', () => {
    expect(maskJob({ type: 'http', payload, failure: { message: 'body-secret' } }).failure.message).toBe('[secret]');
  });

  it('masks only the errors of other types', () => {
    const job = { type: 'mail', payload, error: { message: 'smtp://me:pw@mail refused' } };
    expect(maskJob(job)).toEqual({ ...job, error: { message: 'smtp://me:[secret]@mail refused' } });
  });

  it('never throws, whatever the payload holds', () => {
    const pieces = ['://', ':', '@', '%', '%e2', '?key=', '&', '\\', '(', '[', '"token":"', '"', '\ud800', 'ü', 'Bearer ', 'abcd'];
    let seed = 1;
    const piece = (): string => pieces[(seed = (seed * 48271) % 2147483647) % pieces.length]!;
    for (let i = 0; i < 500; i++) {
      const text = Array.from({ length: 12 }, piece).join('');
      expect(maskJob({ type: 'http', payload: { url: text, headers: { cookie: text } } }).payload.headers.cookie).toBe('[secret]');
    }
  });
});
