import * as v from 'valibot';
import { z } from 'zod';
import { z as z3 } from 'zod/v3';
import { errorFields, failureText } from '../handler/failure-text.js';
import { validate, type Schema } from './schema.js';

const check = (schema: Schema, value: unknown) => validate(schema, value, 'payload', (field, problem) => new Error(`${field} ${problem}`));
const thrownBy = (run: () => unknown): unknown => {
  try {
    return run();
  } catch (error) {
    return error;
  }
};
const messageOf = (schema: Schema, value: unknown) => (thrownBy(() => check(schema, value)) as Error).message;

describe('an asynchronous check that throws', () => {
  it.each([
    ['zod 4', (test: () => Promise<boolean>): Schema => z.object({ user: z.string().refine(test) })],
    ['zod 3', (test: () => Promise<boolean>): Schema => z3.object({ user: z3.string().refine(test) })],
  ])('rejects the validation in %s, and leaves no promise without a handler', async (_, schemaWith) => {
    const unhandled = new Set<Promise<boolean>>();
    const test = () => {
      const failure = Promise.reject<boolean>(new Error('the database is down'));
      // Jest hides unhandled rejections, so the promise itself records whether anyone listens.
      const then = failure.then.bind(failure);
      failure.then = (...handlers) => {
        unhandled.delete(failure);
        return then(...handlers);
      };
      unhandled.add(failure);
      return failure;
    };
    await expect(check(schemaWith(test), { user: 'ada' })).rejects.toThrow('the database is down');
    expect(unhandled.size).toBe(0);
  });

  it('leaves a synchronous zod schema synchronous', () => {
    expect(check(z.string().refine(Boolean), 'a')).toEqual({ value: 'a' });
  });
});

describe('the message of a validation', () => {
  const word = v.pipe(v.string(), v.regex(/^\w+$/));
  const quoting = (message: string): Schema => ({ '~standard': { validate: () => ({ issues: [{ message, path: ['card'] }] }) } });

  it.each<[string, Schema, unknown, string]>([
    ['a string', v.object({ card: word }), 'XX00 1111', 'but received [value]'],
    ['a short string', v.object({ card: word }), '1 2', 'but received [value]'],
    ['a string with quotes', v.object({ card: word }), 'a "b" c', 'but received [value]'],
    ['a transformed string', v.object({ card: v.pipe(v.string(), v.toLowerCase(), v.email()) }), 'SECRET', 'Received [value]'],
    ['a number', v.object({ card: v.pipe(v.number(), v.maxValue(41)) }), 4111, 'Expected <=41 but received [value]'],
    [
      'an object',
      quoting('must be a string (was {"pin":1234,"name":"A\\nB"})'),
      { pin: 1234, name: 'A\nB' },
      '{"pin":[value],"name":[value]})',
    ],
    ['a string without quotes', quoting('secret is taken'), 'secret', '[value] is taken'],
  ])('omits %s', (_, schema, card, end) => {
    const message = messageOf(schema, { card });
    expect([message.slice(0, 25), message.slice(-end.length)]).toEqual(['payload.card is invalid: ', end]);
  });
});

describe("a schema's error that a handler throws", () => {
  const answer = { items: [{ total: 'secret' }] };

  it.each<[string, () => unknown, RegExp]>([
    [
      'zod 4',
      () => z.object({ items: z.array(z.object({ total: z.number() })), id: z.string() }).parse(answer),
      /^ZodError: items\[0\]\.total: .*\nid: /,
    ],
    ['zod 3', () => z3.object({ id: z3.string() }).parse(answer), /^ZodError: id: Required$/],
    [
      'Valibot',
      () => v.parse(v.object({ items: v.array(v.object({ total: v.number() })) }), answer),
      /^ValiError: items\[0\]\.total: .* \[value\]$/,
    ],
    ['a root value', () => z.string().parse(1), /^ZodError: Invalid input/],
  ])('starts with the field and its problem: %s', (_, parse, expected) => {
    const error = thrownBy(parse);
    expect(failureText(error, 2000)).toMatch(expected);
    expect(`${errorFields(error).name}: ${errorFields(error).message}`).toMatch(expected);
  });

  it('keeps the message of another error that has issues, without leading empty lines', () => {
    expect(failureText(Object.assign(new Error('\nInvalid call'), { issues: [{ message: 'other' }] }), 100)).toBe('Invalid call');
  });
});
