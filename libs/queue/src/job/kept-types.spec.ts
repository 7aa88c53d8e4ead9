/// <reference lib="esnext.temporal" />
import { runInNewContext } from 'node:vm';
import { strictJson } from '../handler/context-errors.js';
import { savedValue } from '../workflow/saved/step-format.js';
import { describeValue } from './typed-values.fixture.js';

const ISO = '2027-02-01T08:00:00.000Z';
const date = new Date(ISO);

const textOf = (value: unknown): string => strictJson(value, 'value', undefined, 'step');
const copyOf = (value: unknown): string => describeValue(savedValue(textOf(value)));
const mark = (distance: number, type: number): string =>
  `\n${(distance * 32 + type).toString(2).replaceAll('0', ' ').replaceAll('1', '\t')}`;

it('writes plain JSON, followed by a line for each kept value', () => {
  expect(textOf({ id: 7n, name: 'Ada', paidUntil: date })).toBe(`{"id":"7","name":"Ada","paidUntil":"${ISO}"}${mark(1, 1)}${mark(2, 0)}`);
  expect(textOf({ at: ISO, list: [1] })).toBe(`{"at":"${ISO}","list":[1]}`);
});

class Entity {
  at = date;
  load = (): void => undefined;
}
class Stamp extends Date {
  override toJSON = (): string => 'today';
}

it.each<[string, unknown, unknown]>([
  ['members and items that are undefined', { a: undefined, b: [undefined, date], c: date }, { b: [null, date], c: date }],
  ['an undefined value of a Map', new Map([['a', undefined]]), new Map([['a', null]])],
  ['an instance', [new Entity(), date], [{ at: date }, date]],
  ['an instance with toJSON', [new URL('a:'), { toJSON: () => ({ at: date }) }], ['a:', { at: date }]],
  ['an array with toJSON', [Object.assign([1, 2], { toJSON: () => 'two' }), date], ['two', date]],
  ['a subclass of Date', new Stamp(ISO), date],
  ['a subclass of Map', new (class Index extends Map<number, bigint> {})([[1, 2n]]), new Map([[1, 2n]])],
  ['a Map with toJSON', Object.assign(new Map(), { toJSON: () => 'own' }), 'own'],
  ['values of another realm', runInNewContext('[new Set([new Date(0)]), new Uint8Array(1)]'), [new Set([new Date(0)]), new Uint8Array(1)]],
])('copies %s', (_, value, expected) => {
  expect(copyOf(value)).toBe(describeValue(expected));
});

it.each<[string, unknown]>([
  ['value.a: must be a JSON value, not an invalid Date', new Map([['a', new Date(NaN)]])],
  ['value[1]: must be a JSON value, not NaN', new Float32Array([1, NaN])],
  ['value[0]: must be a JSON value, not an object that contains itself', ((set) => set.add(set))(new Set())],
  ['value: must be a JSON value, not longer than', new Uint8Array(50_000_000)],
])('rejects a value with "%s"', (message, value) => {
  expect(() => textOf(value)).toThrow(message);
});

it.each([
  [Number, '[7,"1152921504606846977"]'],
  [String, '["7","1152921504606846977"]'],
])("keeps a BigInt that the application's toJSON converts with %p", (convert, json) => {
  const toJSON = function (this: bigint): unknown {
    return convert(this);
  };
  Object.assign(BigInt.prototype, { toJSON });
  try {
    const value = [7n, 2n ** 60n + 1n];
    expect([textOf(value).trimEnd(), copyOf(value)]).toEqual([json, describeValue(value)]);
  } finally {
    Reflect.deleteProperty(BigInt.prototype, 'toJSON');
  }
});

it('leaves the JSON of an unknown type as it is, and restores the others', () => {
  expect(savedValue(`["new","${ISO}"]${mark(1, 31)}${mark(1, 0)}`)).toEqual(['new', date]);
});

it('keeps the local time of a ZonedDateTime whose zone has changed its offset', () => {
  const text = textOf(Temporal.ZonedDateTime.from('2031-07-01T09:00[Europe/Berlin]')).replace('+02:00', '+03:00');
  expect(String(savedValue(text))).toBe('2031-07-01T09:00:00+02:00[Europe/Berlin]');
});

it('saves the type of a polyfill as a string if Node has no Temporal, and cannot read a saved one', () => {
  const day = Temporal.PlainDate.from('2027-02-01');
  const [text, original] = [textOf(day), Temporal];
  Object.assign(globalThis, { Temporal: undefined });
  try {
    expect(savedValue(textOf(day))).toBe('2027-02-01');
    expect(() => savedValue(text)).toThrow('contains a Temporal.PlainDate, but this build of Node has no Temporal');
  } finally {
    Object.assign(globalThis, { Temporal: original });
  }
});
