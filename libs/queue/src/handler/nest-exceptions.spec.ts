import { BadRequestException, ConflictException, HttpException, NotFoundException } from '@nestjs/common';
import { IsEmail, validateSync } from 'class-validator';
import { withoutResponses } from '../logging/response-line.js';
import { createQueue } from '../standalone/create-queue.js';
import { Workflow } from '../workflow/workflow.fixture.js';
import { reviveError, serializeThrown } from '../worker-pool/sandbox/child-side/protocol.js';
import type { WorkflowContext } from './durable-context.js';
import { failureText } from './failure-text.js';

/** Has the members of the `RpcException` and the `WsException` of Nest, whose packages would end up in the service's bundle. */
class RpcException extends Error {
  constructor(private readonly error: object) {
    super();
    this.initMessage();
  }

  initMessage(): void {
    const { message } = this.error as { message?: unknown };
    this.message = typeof message === 'string' ? message : 'Rpc Exception';
  }

  getError(): object {
    return this.error;
  }
}

const textOf = (thrown: unknown): string => failureText(thrown, 1000);

it.each([
  [new HttpException({ code: 'no_credit' }, 402), 'HttpException: Http Exception\nResponse: {"code":"no_credit"}'],
  [new HttpException(['too late'], 400), 'HttpException: Http Exception\nResponse: ["too late"]'],
  [
    new Error('no seat', { cause: new ConflictException({ row: 3 }) }),
    'no seat: ConflictException: Conflict Exception\nResponse: {"row":3}',
  ],
  [new HttpException({ row: 3 }, 400, { cause: new Error('full') }), 'HttpException: Http Exception: full\nResponse: {"row":3}'],
  [new NotFoundException('no such user'), 'NotFoundException: no such user'],
  [new HttpException('gone', 410), 'HttpException: gone'],
])('describes %s with its reason, and only once', (thrown, text) => {
  expect(textOf(thrown)).toBe(text);
});

it('keeps the constraints of class-validator, and hides its input', () => {
  class Contact {
    @IsEmail({}, { message: '$value is no address' })
    email = 'ada-at-home';
    @IsEmail({}, { message: '$value is no address' })
    card = 4111111111111111;
    token = 'private-token';
  }
  const text = textOf(new BadRequestException(validateSync(new Contact())));
  expect(text).toContain('"isEmail":"[value] is no address"');
  expect(text).not.toMatch(/ada-at-home|private-token|4111/);
});

it('keeps a rejected number in the first line of a plain object, which error filters compare', () => {
  expect(textOf({ status: 4000, reason: 'above 4000', value: 4000 })).toBe('threw {"status":4000,"reason":"above 4000"}');
});

it.each([
  { error: { intent: { client_secret: 'pi_3_secret_x9' } } },
  { errors: [{ accessToken: 'eyJ0.x9.sig' }] },
  { user: { password: 'horseStaple' } },
  { 'X-Api-Key': 'x9' },
  { tokens: { access: 'eyJ0.x9' } },
  { errors: { secret: 'horseQwErTy' } },
  { api_keys: ['sk-x9'] },
  { token: 'horse-staple' },
  { Authorization: 'Bearer x9' },
  { 'set-cookie': ['sid=x9; Path=/'] },
  { private_key: '-----BEGIN PRIVATE KEY-----\nx9' },
])('hides the credential in the response %j, also from a sandbox', (response) => {
  const thrown = new HttpException({ code: 'declined', ...response }, 402);
  expect(textOf(thrown)).toMatch(/Response: {"code":"declined",.*"\[value\]"/);
  expect(textOf(thrown) + JSON.stringify(serializeThrown(thrown, 1000))).not.toMatch(/x9|horse/);
});

it.each([
  { errors: { password: 'needsDigit', apiKey: ['auth.unknown'] } },
  { password: 'tooShort', refresh_token: 'EXPIRED_LONG_AGO', authorization: 'Token expired' },
  { password: 'must have 8 characters', newPassword: '密码太短' },
  { authorization: 'declined', token: 'insufficient_scope', password: ['minLength'] },
  { token: 'already_used', pushToken: ['DeviceNotRegistered', 'BadDeviceToken'], password: ['compromised', 'too_common'] },
  { apiKey: 'quota_exceeded', authorization: 'pending', errors: { token: 'E1001' } },
  { token: 'USDC', fromToken: 'stETH', max_tokens: '4096' },
  { token_type: 'bearer', key: 'order-17', hasPassword: false, secret: '' },
])('keeps the reason in the response %j', (response) => {
  expect(textOf(new HttpException(response, 422))).toContain(`Response: ${JSON.stringify(response)}`);
});

it.each([{ password: 'Sherlocked' }, { password: 'ForbiddenFruit' }, { errors: { password: 'ADMIN123' } }])(
  'hides the password in %j, which resembles a code',
  (response) => {
    expect(textOf(new HttpException(response, 422))).toContain('"password":"[value]"');
  },
);

it('keeps a token in the first line of a plain object, which error filters compare', () => {
  expect(textOf({ token: 'page-17' })).toBe('threw {"token":"page-17"}');
});

it('keeps a response with a cycle, a repeated object and a bigint', () => {
  const shared = { id: 7n };
  const response: Record<string, unknown> = { from: shared, to: shared };
  response.orders = [{ response }];
  expect(textOf(new HttpException(response, 500))).toBe(
    'HttpException: Http Exception\nResponse: {"from":{"id":"7"},"to":{"id":"7"},"orders":[{"response":"[circular]"}]}',
  );
});

it('keeps the error of an RpcException or a WsException', () => {
  expect(textOf(new RpcException({ code: 6 }))).toBe('Rpc Exception\nResponse: {"code":6}');
});

describe('An exception inside another one', () => {
  const soldOut = new BadRequestException(['sold_out']);
  const RESPONSE = '{"message":["sold_out"],"error":"Bad Request","statusCode":400}';

  it.each([
    [new RpcException(soldOut), 'Bad Request Exception'],
    [new RpcException(new RpcException(soldOut)), 'Bad Request Exception'],
    [new HttpException(soldOut, 502), 'HttpException: Bad Request Exception'],
    [new RpcException(new Error('no seat', { cause: soldOut })), 'no seat'],
    [new Error('no seat', { cause: new RpcException(soldOut) }), 'no seat: Bad Request Exception'],
  ])('keeps its reason below the first line of %s, also from a sandbox', (thrown, firstLine) => {
    const revived = reviveError(structuredClone(serializeThrown(thrown, 1000)));
    expect([thrown, revived].map(textOf)).toEqual(Array(2).fill(`${firstLine}\nResponse: ${RESPONSE}`));
  });

  it('keeps its reason as a member of the response, but not in a first line, which error filters compare', () => {
    expect(textOf(new RpcException({ failed: soldOut }))).toContain(`"status":400,"response":${RESPONSE}`);
    expect(textOf({ failed: soldOut })).toBe('threw {"failed":{"message":"Bad Request Exception","status":400}}');
  });

  it.each([(error: Error) => error, (error: Error) => ({ error })])('hides credentials, requests and input (%#)', (wrap) => {
    const secrets = { password: 'horse-x9', config: { auth: 'x9' }, value: 'typed-x9' };
    const declined = new HttpException({ code: 'declined', ...secrets }, 402);
    const others = [new HttpException({ message: 'no', note: 'x9' }, 402), Object.assign(new Error('401'), { response: { data: 'x9' } })];
    expect(textOf(new RpcException(wrap(declined)))).toContain('"code":"declined"');
    for (const inner of [declined, ...others]) expect(textOf(new RpcException(wrap(inner)))).not.toContain('x9');
  });

  it('can refer back to the outer one', () => {
    const inner = new Error('down');
    inner.cause = new RpcException(inner);
    expect(textOf(inner.cause)).toBe('down');
    const response: Record<string, unknown> = { code: 6 };
    response.error = new RpcException(response);
    expect(textOf(response.error)).toBe('Rpc Exception\nResponse: {"code":6,"error":{"message":"Rpc Exception","response":"[circular]"}}');
  });
});

describe('The log output', () => {
  const customer = { email: 'ada@example.org' };

  it.each([
    ['no code', { customer: { ...customer, code: 'private' } }, ''],
    ['a code that is an address', { code: customer.email }, ''],
    ['a numeric code', { customer, code: 6 }, '\nResponse: {"code":6}'],
  ])('reduces a response with %s', (_name, response, rest) => {
    expect(withoutResponses(textOf(new ConflictException(response)))).toBe(`ConflictException: Conflict Exception${rest}`);
  });

  it.each([10, 480, 600, 990, 5000])('omits a long response after a message of %d characters', (length) => {
    const text = textOf(new Error('x'.repeat(length), { cause: new ConflictException({ note: 'y'.repeat(900), customer }) }));
    expect(text.length).toBeLessThanOrEqual(1000);
    expect(text).toContain(customer.email);
    expect(withoutResponses(text)).not.toContain(customer.email);
  });

  it('has only the code of what a handler, a step or a listener has thrown', async () => {
    const lines: string[] = [];
    const add = (line: string): unknown => lines.push(line);
    const fail = (): never => {
      throw new ConflictException({ code: 'exists', customer });
    };
    const queue = await createQueue({
      storage: 'memory',
      maxAttempts: 2,
      retryBaseMs: 0,
      log: { debug: add, warn: add, error: add },
      handlers: { plain: fail, stepped: (_job, ctx) => ctx.step('insert', fail, { maxAttempts: 2, backoff: { baseMs: 1 } }) },
    });
    queue.on('dead', fail);
    try {
      for (const type of ['plain', 'stepped']) await expect(queue.enqueueAndWait({ type })).rejects.toThrow(customer.email);
    } finally {
      await queue.close();
    }
    for (const source of ['is dead', "step 'insert' failed", 'a listener'])
      expect(lines.find((line) => line.includes(source))).toContain('\nResponse: {"code":"exists"}');
    expect(lines.join()).not.toContain(customer.email);
  });
});

it('reports the response from a sandbox, and keeps it out of the message that a retry rule sees', () => {
  const revived = reviveError(structuredClone(serializeThrown(new HttpException({ code: 'no_credit' }, 402), 1000)));
  expect([revived.message, textOf(revived)]).toEqual([
    'HttpException: Http Exception',
    'HttpException: Http Exception\nResponse: {"code":"no_credit"}',
  ]);
});

it('keeps a response with a Unicode line separator after a sandbox', () => {
  const revived = reviveError(structuredClone(serializeThrown(new HttpException({ note: 'a\u2028b' }, 402), 1000)));
  expect(textOf(revived)).toContain('\nResponse: {"note":"a\u2028b"}');
});

describe('A step that throws a Nest exception', () => {
  let w: Workflow;
  beforeEach(async () => {
    w = await Workflow.create();
  });
  afterEach(() => w.f.close());

  it.each([undefined, { maxAttempts: 2 }])(
    'gives the job its reason, and a catch block its message, with the options %j',
    async (options) => {
      const caught: string[] = [];
      const book = w.work('book', Infinity, new ConflictException({ row: 3 }));
      const rethrow = (error: Error): never => {
        caught.push(error.message);
        throw error;
      };
      await w.start((ctx) => ctx.step('book', book, options).catch(rethrow), {}, { maxAttempts: 1 });
      expect((await w.finish()).error?.message).toContain('Conflict Exception\nResponse: {"row":3}');
      expect(caught.at(-1)).toMatch(/^Conflict Exception$/);
    },
  );

  it('keeps the reason of a nested one, if a later delivery wraps the replayed failure again', async () => {
    const book = w.work('book', Infinity, new RpcException(new ConflictException({ row: 3 })));
    const handle = (ctx: WorkflowContext): Promise<unknown> =>
      ctx.step('book', book, { maxAttempts: 1 }).catch(async (error: Error) => {
        await ctx.sleep('cool-off', 1000);
        throw new RpcException(error);
      });
    await w.start(handle, {}, { maxAttempts: 1 });
    const { error, log } = await w.finish();
    expect(error?.message).toContain('Conflict Exception\nResponse: {"row":3}');
    expect(log[0]).toContain('{"row":3}');
  });
});
