import { checkOptions, is, type OptionChecks } from './value-checks.js';

interface Options {
  readonly size?: number;
  readonly waitMs?: number;
  readonly limits?: { readonly jobs?: number };
}

const CHECKS: OptionChecks<Options> = { size: is.integer(1), waitMs: is.integer(0), limits: is.object({ jobs: is.integer(1, 9) }) };
const check = (options: object): Options => checkOptions<Options>('a test', options, CHECKS, { size: 5 });

describe('checkOptions', () => {
  it.each([undefined, null])('replaces %s with the default', (size) => {
    expect(check({ size, waitMs: 0, unknown: undefined })).toEqual({ size: 5, waitMs: 0 });
  });

  it('reads the options that an object inherits', () => {
    expect(check(Object.create({ size: 2 }) as object).size).toBe(2);
  });

  it.each([
    [{ size: '2' }, 'size', "must be an integer of 1 or more, not '2'"],
    [{ size: 2 ** 53 }, 'size', `must be an integer 1..${2 ** 53 - 1}, not ${2 ** 53}`],
    [{ waitMs: null }, 'waitMs', expect.stringMatching(/not null$/)],
    [{ toString: 1 }, 'toString', 'is not an option of a test'],
    [{ limits: 3 }, 'limits', 'must be an object'],
    [{ limits: { jobs: 10 } }, 'limits.jobs', 'must be an integer 1..9, not 10'],
    [{ limits: { job: 1 } }, 'limits.job', 'is not an option of limits'],
  ])('rejects %j', (options, field, problem) => {
    expect(() => check(options)).toThrow(expect.objectContaining({ code: 'invalid_argument', field, problem }));
  });
});
