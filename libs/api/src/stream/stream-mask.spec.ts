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

it('passes on what a client has encrypted, unless `redact` applies', () => {
  const request = {} as HttpRequest;
  setCaller(request, { name: 'ada', scopes: ['read'] });
  const text = 'enc1:abcdefgh:AAAA';
  const parts = [0, 1].map((index) => ({ name: `a 1 1 2 000${index}`, text }));
  const textsOf = (mask: StreamMask): string[] => [
    mask.broadcast('job-events', text),
    ...(mask.reply('listRecords', ['outcome'], parts) as typeof parts).map((part) => part.text),
    (mask.reply('saved', [], { values: [{ name: 'step:a', state: null, text }] }) as { values: typeof parts }).values[0]!.text,
  ];
  expect(textsOf(new StreamMask(new Redaction({}), request))).toEqual([text, text, text, text]);
  expect(textsOf(maskFor('read'))).toEqual(['[]', '', '', '']);
});
