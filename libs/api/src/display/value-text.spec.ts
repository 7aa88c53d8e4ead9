import type { TimelineEntryDto } from '../jobs/timeline.dto.js';
import { entryText } from './timeline-wording.js';
import { valueText } from './value-text.js';

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i);

it.each<[unknown, string]>([
  [{ pdf: Buffer.alloc(1500), pages: 2 }, '{"pdf":(a Buffer of 1,500 bytes),"pages":2}'],
  [Buffer.of(1), '(a Buffer of 1 byte)'],
  [[numbers(1536)], '[(1,536 numbers: 0, 1, 2, …)]'],
  [numbers(33).map(String), '(33 numbers: 0, 1, 2, …)'],
  [{ shops: [{ prices: { $lost: 'a Map' } }], ok: true }, '{"shops":[{"prices":(not stored, because it is a Map)}],"ok":true}'],
  [{ $lost: 'a Set' }, '(not stored, because it is a Set)'],
  [{ $lost: 'longer than 10000 characters' }, '(not stored, because it is longer than 10000 characters)'],
])('summarizes the unreadable parts of a result (%#)', (value, text) => {
  expect(valueText(JSON.parse(JSON.stringify(value)))).toBe(text);
});

it.each([
  [null],
  [{ 'a"b': ['2027-02-01T00:00:00.000Z', {}, [], false] }],
  [numbers(32)],
  [[...numbers(40), 'total']],
  [{ $lost: 'the match' }],
  [{ $lost: 'a Map', found: 'a key' }],
  [{ type: 'Buffer', data: [1], name: 'ring' }],
  [{ type: 'Buffer', data: '[redacted]' }],
])('prints %j as JSON', (value) => expect(valueText(value)).toBe(JSON.stringify(value)));

it.each([
  ['[["password","hunter2"],[1,"a"]]', '[["password","[secret]"],[1,"a"]]'],
  ['{"settings":[["apiKey",{"live":"hunter2"}]]}', '{"settings":[["apiKey",{"live":"[secret]"}]]}'],
  ['{"token":{"type":"Buffer","data":[1,2,3]}}', '{"token":{"type":"[secret]","data":"[secret]"}}'],
  ['{"columns":["password","email"]}', '{"columns":["password","email"]}'],
  ['[["password","email","name"]]', '[["password","email","name"]]'],
])("shows the step's value %s as %s", (json, detail) => {
  expect(entryText({ kind: 'step', value: JSON.parse(json) as unknown } as TimelineEntryDto).detail).toBe(detail);
});
