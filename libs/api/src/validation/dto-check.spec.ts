import { describe, expect, it } from '@jest/globals';
import { Ajv } from 'ajv';
import { IsArray, IsDefined, IsEmail, isObject, isString, Length } from 'class-validator';
import { JobRequestDto } from '../jobs/job-request.dto.js';
import { ScheduleRequestDto, ScheduleTimingDto } from '../schedules/schedule.dto.js';
import { openApiDocument } from '../http/openapi.js';
import { dtoCheck, dtoFields, Nested, Satisfies, type DtoClass } from './dto-check.js';

const document = openApiDocument();
const reference = new Ajv({ strict: false, validateFormats: false }).addSchema(document, 'openapi');

const LIMITS = [...new Set(JSON.stringify(document).match(/(?<="(?:min|max)\w+":)\d+/g))].map(Number);
const NUMBERS = LIMITS.flatMap((limit) => [limit - 1, limit, limit + 0.5, limit + 1]);
const TEXTS = NUMBERS.filter((n) => n >= 0 && n < 2000).flatMap((n) => ['a'.repeat(n), '😀'.repeat(n)]);
const PLAIN = [...NUMBERS, ...TEXTS, null, true, [], ['a'], {}, '5', '-a', 'a b', 'a\n', 'one', 'none'];
const VALUES = [...PLAIN, ...PLAIN.flatMap((value) => [{ base_ms: value }, { cap_ms: value }, { constructor: value }])];

function problemsOf(dto: DtoClass, body: unknown): Record<string, string> {
  const problems = new Map<string, string>();
  dtoCheck(dto)(body, problems, '');
  return Object.fromEntries(problems);
}

describe('a request class', () => {
  it.each<[string, DtoClass, object]>([
    ['GeneralJob', JobRequestDto, { type: 't' }],
    ['ScheduleRequest', ScheduleRequestDto, { type: 't' }],
    ['ScheduleTiming', ScheduleTimingDto, {}],
  ])('accepts exactly what the OpenAPI schema %s allows, around every limit', (name, dto, smallest) => {
    const allows = reference.compile({ $ref: `openapi#/components/schemas/${name}` });
    // The items of `children` are validated one by one in job-request.ts.
    const fields = [...dtoFields(dto).keys(), 'nope'].filter((field) => field !== 'children');
    const bodies = [...PLAIN, ...fields.flatMap((field) => VALUES.map((value) => ({ ...smallest, [field]: value })))];
    const accepted = new Set(bodies.filter((body) => Object.keys(problemsOf(dto, body)).length === 0));

    expect(bodies.filter((body) => accepted.has(body) !== allows(body))).toEqual([]);
    expect(accepted.size).toBeGreaterThan(50);
  });

  it('describes the valid values of each invalid field', () => {
    expect(problemsOf(ScheduleRequestDto, { cron: '', missed: 0, meta: { 'a/b': 1 }, nope: 1 })).toEqual({
      type: 'is required',
      cron: 'must be a string of 1..500 characters',
      missed: "must be 'one', 'none', or an integer 1..100",
      'meta.a/b': 'must be a string of 0..512 characters',
      nope: 'is not a field of this request',
    });
  });

  it("reports the counterpart of another queue's option, if the request has that field", () => {
    expect(problemsOf(JobRequestDto, { type: 't', delay: 1, attempts: 1, concurrency: 1, backoff: { delay: 1 } })).toEqual({
      delay: "is not a field of this request. orchd's counterpart is delay_ms",
      attempts: "is not a field of this request. orchd's counterpart is max_attempts",
      concurrency: 'is not a field of this request',
      'backoff.delay': 'is not a field of this request',
    });
  });

  it('cannot use a decorator that the OpenAPI document would omit', () => {
    class Mail {
      @IsEmail() to?: string;
    }
    expect(() => dtoCheck(Mail)).toThrow('isEmail has no JSON Schema equivalent');
  });
});

describe('a nested class', () => {
  class Label {
    @IsDefined() @Length(1, 3) key!: string;
  }
  class Tree {
    @Satisfies((value) => isString(value) || isObject(value), { oneOf: [{ type: 'string' }, { type: 'object' }] })
    @Nested(() => Label)
    label?: string | Label;

    @IsArray() @Nested(() => Tree) children?: Tree[];
  }

  it('may be recursive or have a shorthand, and reports the full path of a problem', () => {
    expect(problemsOf(Tree, { label: 'a', children: [{ label: { key: 'a' }, children: [] }] })).toEqual({});
    expect(Object.keys(problemsOf(Tree, { label: [], children: [1, { children: [{ label: { nope: 1 } }] }] }))).toEqual([
      'label',
      'children[0]',
      'children[1].children[0].label.key',
      'children[1].children[0].label.nope',
    ]);
  });

  it('rejects nesting that would overflow the stack', () => {
    let tree: Tree = {};
    for (let i = 0; i < 20_000; i++) tree = { children: [tree] };
    expect(Object.values(problemsOf(Tree, tree))).toEqual(['must not be nested more than 128 levels deep']);
  });
});
