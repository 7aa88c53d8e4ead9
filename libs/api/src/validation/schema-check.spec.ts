import { expect, it } from '@jest/globals';
import { schemaCheck } from './schema-check.js';

const check = schemaCheck({
  type: 'object',
  required: ['to'],
  additionalProperties: false,
  properties: {
    to: { type: 'string', maxLength: 5 },
    'a/b': {
      oneOf: [
        { type: 'string', enum: ['all'] },
        { type: 'integer', minimum: 1 },
      ],
    },
    backoff: { $ref: '#/components/schemas/Backoff' },
  },
});

function problemsOf(payload: unknown): Record<string, string> {
  const problems = new Map<string, string>();
  check(payload, problems, 'payload');
  return Object.fromEntries(problems);
}

it('reports problems with a payload in the same words as problems with a request', () => {
  expect(problemsOf({ to: 'ada', 'a/b': 'all', backoff: { base_ms: 1 } })).toEqual({});
  expect(problemsOf(null)).toEqual({ payload: 'must be a JSON object' });
  expect(problemsOf({ 'a/b': 0, backoff: { base_ms: '1' }, constructor: 1 })).toEqual({
    'payload.to': 'is required',
    'payload.a/b': "must be 'all', or an integer 1..",
    'payload.backoff.base_ms': 'must be an integer 0..86400000',
    'payload.constructor': 'is not a field of this request',
  });
});
