import { BadRequestException, HttpException, NotFoundException } from '@nestjs/common';
import { describe, expect, it } from '@jest/globals';
import { InvalidArgumentError, OrchdError, type ErrorCode } from '@orchd/storage';
import { ERROR_STATUS } from '../display/index.js';
import { errorAnswer } from './error-answer.js';
import { HttpProblem, invalidField, invalidFields, type HttpErrorCode } from './http-problem.js';
import { openApiDocument } from './openapi.js';

describe('an error response', () => {
  it('uses the HTTP name of an invalid field', () => {
    const { body } = errorAnswer(new InvalidArgumentError('backoff.baseMs', 'must be an integer'));
    expect(body).toEqual({
      statusCode: 400,
      code: 'invalid_argument',
      message: 'backoff.base_ms: must be an integer',
      fields: { 'backoff.base_ms': 'must be an integer' },
    });
    const { fields } = errorAnswer(new InvalidArgumentError('payload.orderId', 'must be a JSON value').inBatch(1)).body;
    expect(fields).toEqual({ 'jobs[1].payload.orderId': 'must be a JSON value' });
  });

  it.each([
    ['not_found', 404],
    ['conflict', 409],
    ['already_finished', 409],
    ['not_dead', 409],
    ['lease_lost', 409],
    ['storage_unavailable', 503],
    ['storage_full', 503],
    ['storage_slow', 503],
    ['storage_busy', 503],
    ['outcome_unknown', 503],
    ['starting', 503],
    ['draining', 503],
    ['not_open', 503],
  ] satisfies [ErrorCode, number][])('for %s has the status %d, and the code in the body', (code, statusCode) => {
    expect(errorAnswer(new OrchdError(code, 'why')).body).toEqual({ statusCode, code, message: 'why' });
  });

  it.each(Object.entries(ERROR_STATUS))('for %s (%d) has Retry-After if and only if it is a 503', (code, status) => {
    const { headers } = errorAnswer(new HttpProblem(code as HttpErrorCode, 'why'));
    expect('retry-after' in headers).toBe(status === 503);
  });

  it.each([
    [new NotFoundException('Cannot GET /x'), 404, 'not_found'],
    [new BadRequestException('no'), 400, 'malformed_request'],
    [new HttpException('FST_ERR_CTP_BODY_TOO_LARGE', 413), 413, 'payload_too_large'],
    [new HttpException('FST_ERR_CTP_INVALID_MEDIA_TYPE', 415), 415, 'unsupported_media_type'],
    [Object.assign(new Error('FST_ERR_BAD_URL'), { statusCode: 400 }), 400, 'malformed_request'],
  ])('for a framework error (%s) keeps its status but not its message', (error, statusCode, code) => {
    const { body } = errorAnswer(error);
    expect(body).toMatchObject({ statusCode, code });
    expect(body.message).not.toContain(error.message);
  });

  it.each([
    new Error('secret at /etc'),
    new TypeError('x'),
    'text',
    null,
    undefined,
    0,
    { statusCode: 200 },
    new HttpException('secret', 500),
  ])('for anything else (%p) is a 500 that reveals no details', (error) => {
    expect(errorAnswer(error)).toEqual({ body: { statusCode: 500, code: 'internal', message: 'internal error' }, headers: {} });
  });

  it('keeps field names that are also properties of Object.prototype', () => {
    const { body } = errorAnswer(invalidField('__proto__', 'no'));
    expect(JSON.stringify(body)).toContain('"fields":{"__proto__":"no"}');
    expect(({} as { no?: unknown }).no).toBeUndefined();
  });

  it('truncates a very long list of problems', () => {
    const refused = (count: number) =>
      errorAnswer(invalidFields(new Map(Array.from({ length: count }, (_, i) => [`jobs[${i}]`, 'must be a JSON object'])))).body;
    expect(refused(3)).toMatchObject({ message: 'jobs[0]: must be a JSON object (and 2 more)' });
    expect(refused(10_000).message).toContain('and many more');
    expect(Object.keys(refused(10_000).fields!)).toHaveLength(50);
  });

  it('has one of the codes that the OpenAPI document lists', () => {
    expect(openApiDocument().components.schemas.Error).toMatchObject({ properties: { code: { enum: Object.keys(ERROR_STATUS).sort() } } });
  });
});
