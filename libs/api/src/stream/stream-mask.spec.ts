import { setCaller, type Scope } from '../access/caller.js';
import { Redaction } from '../access/redaction.js';
import type { HttpRequest } from '../http/http-message.js';
import { StreamMask } from './stream-mask.js';

function maskFor(scope: Scope): StreamMask {
  const request = {} as HttpRequest;
  setCaller(request, { name: 'ada', scopes: [scope] });
  return new StreamMask(new Redaction({ redact: ['card'] }), request);
}

it.each([
  ['read', '{"card":"[redacted]"}'],
  ['work', '{"card":"4242"}'],
] as const)('gives the scope %s both copies of the result of a clean-up as %s', (scope, expected) => {
  const mask = maskFor(scope);
  const text = '{"card":"4242"}';
  const values = [{ name: 'orchd:cleanup-result:parcel', state: null, text }];
  expect(mask.reply('saved', [], { values })).toMatchObject({ values: [{ text: expected }] });
  expect(mask.reply('signals', [], [{ name: 'orchd:cleanup-result', text }])).toMatchObject([{ text: expected }]);
});

it.each([
  ['step#hash', '"größe"\n{"card":"4242"}', '"größe"\n{"card":"[redacted]"}'],
  ['signal:paid', '{"seq":1,"value":{"card":"4242"}}', '{"seq":1,"value":{"card":"[redacted]"}}'],
  ['children:parts', 'failed:{"count":1}', 'failed:{"count":1}'],
  ['orchd:failure', '{"stopped":true}', '{"stopped":true}'],
  ['orchd:failure-input', '{"input":{"card":"4242"}}', ''],
  ['newer#hash', '{"card":"4242"}\n1', ''],
  ['foreign', '{"card":"4242"}', '{"card":"[redacted]"}'],
])('masks the saved value %s for a reader, but not for a worker', (name, text, expected) => {
  const values = [{ name, state: null, text }];
  expect(maskFor('read').reply('saved', [], { values })).toMatchObject({ values: [{ text: expected }] });
  expect(maskFor('work').reply('saved', [], { values })).toEqual({ values });
});

it('hides an unknown reserved signal from a reader, but not from a worker', () => {
  const signals = [{ name: 'orchd:newer', text: '{"input":{"card":"4242"}}' }];
  expect(maskFor('read').reply('signals', [], signals)).toMatchObject([{ text: '' }]);
  expect(maskFor('work').reply('signals', [], signals)).toEqual(signals);
});
