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
    ['PGPASSWORD=a&b AWS_SECRET_ACCESS_KEY=c/d pg_dump', 'PGPASSWORD=[secret] AWS_SECRET_ACCESS_KEY=[secret] pg_dump'],
    [`psql "host=db password=pw" --api-key='a b' -c "x"`, 'psql "host=db password=[secret]" --api-key=[secret] -c "x"'],
    ['Server=db;Pwd=pw', 'Server=db;Pwd=[secret]'],
  ])('masks %j', (text, masked) => expect(maskText(text)).toBe(masked));

  it.each([
    ['vercel --token abc deploy', 'vercel --token [secret] deploy'],
    ['curl -u me:pw --user "me:p w" example.org', 'curl -u me:[secret] --user "me:[secret]" example.org'],
    ['mysqldump -u root -ppw shop && mkdir -p out', 'mysqldump -u root -p[secret] shop && mkdir -p out'],
    ['redis-cli -h db -a pw save', 'redis-cli -h db -a [secret] save'],
    ['sshpass -p "p w" ssh -p 22 db', 'sshpass -p [secret] ssh -p 22 db'],
    [`curl -d '{"password": "p w","user":"me"}'`, `curl -d '{"password": "[secret]","user":"me"}'`],
    ['curl -d "{\\"token\\":\\"abc\\"}"', 'curl -d "{\\"token\\":\\"[secret]\\"}"'],
    ['psql --no-password -p 5432 --password-file pw.txt', 'psql --no-password -p 5432 --password-file pw.txt'],
    ['redis-cli -u redis://db:6379', 'redis-cli -u redis://db:6379'],
  ])('masks the arguments of the failed command %s', (command, masked) => {
    const error = (line: string): string => `Command failed: ${line}\nthe option --token is required`;
    expect(maskText(error(command))).toBe(error(masked));
    expect(maskText(error(masked))).toBe(error(masked));
  });

  it.each([
    'key=7.csv max_tokens=5 bypass=1',
    'Response: {"password":["must be longer"]}',
    'duplicate key: 5',
    'Basic authentication failed',
    'https://example.org:8080/?author=me&keyword=x',
    'mail to a@example.org',
  ])('keeps %j', (text) => expect(maskText(text)).toBe(text));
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
