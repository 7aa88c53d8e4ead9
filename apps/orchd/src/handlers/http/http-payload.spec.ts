import { expect, it } from '@jest/globals';
import { readHttpPayload } from './http-payload.js';

it.each(['cron:50%off', 'cr%n:s3cret', 'cron:%ff', 'cron%:25'])('rejects the login %s without quoting it', (login) => {
  expect(readHttpPayload({ url: `https://${login}@example.org` })).toEqual({
    field: 'url',
    problem: 'has a % in its user name or password that does not start a valid escape. Write it as %25',
  });
});

it.each(['https://cron:50%25off@example.org', 'https://ada%40example.org:%C3%A9@example.org', 'https://example.org/50%off?rate=5%'])(
  'accepts %s',
  (url) => {
    expect(readHttpPayload({ url })).toMatchObject({ url: new URL(url) });
  },
);
