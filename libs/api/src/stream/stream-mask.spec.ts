import { setCaller } from '../access/caller.js';
import { Redaction } from '../access/redaction.js';
import type { HttpRequest } from '../http/http-message.js';
import { StreamMask } from './stream-mask.js';

it.each([
  ['read', '{"card":"[redacted]"}'],
  ['work', '{"card":"4242"}'],
] as const)('gives the scope %s both copies of the result of a clean-up as %s', (scope, expected) => {
  const request = {} as HttpRequest;
  setCaller(request, { name: 'ada', scopes: [scope] });
  const mask = new StreamMask(new Redaction({ redact: ['card'] }), request);
  const text = '{"card":"4242"}';
  const values = [{ name: 'orchd:cleanup-result:parcel', state: null, text }];
  expect(mask.reply('saved', [], { values })).toMatchObject({ values: [{ text: expected }] });
  expect(mask.reply('signals', [], [{ name: 'orchd:cleanup-result', text }])).toMatchObject([{ text: expected }]);
});
