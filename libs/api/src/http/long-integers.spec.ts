import { restoreDigits } from './long-integers.js';

it('restores the digits of a body, and keeps what the application has changed in it', () => {
  const json = '[{"result":{"id":1234567890123456789,"secret":"s","account":1234567890123456789}},{"epoch":"5"}]';
  const body = [{ result: { id: Number('1234567890123456789'), account: 2 ** 60 }, user: { id: 1 } }, { epoch: 5 }];
  restoreDigits(body, json);
  expect(body).toEqual([{ result: { id: '1234567890123456789', account: 2 ** 60 }, user: { id: 1 } }, { epoch: 5 }]);
});
