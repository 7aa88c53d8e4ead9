// The filters that keep credentials out of the storage must leave the application's own data alone.
import { afterEach, describe, expect, it } from '@jest/globals';
import { EventEmitter } from 'node:events';
import { Readable } from 'node:stream';
import { createQueue, type Job, type Queue, type WorkflowContext } from 'orchd';
import { byTier, describeWith, seeded, type SeededRandom } from '../harness/index.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const METHODS = ['on', 'pipe', 'createConnection', 'upgrade', 'query', 'sendCommand', 'startSession', 'entries'];
const FIELDS = ['request', 'req', 'config', 'url', 'method', 'headers', 'redirects', 'value', 'params'];

const warnings: string[] = [];
const log = { debug: () => undefined, warn: (line: string) => warnings.push(line), error: (line: string) => warnings.push(line) };
let queue: Queue;
afterEach(async () => {
  await queue.close();
  warnings.length = 0;
});

function generate(random: SeededRandom, depth: number): unknown {
  if (depth === 0) return random.pick([7, '/paid', null, { accept: '*/*' }, new URL('http://localhost/')]);
  const some = (names: string[]) => names.filter(() => random.next() < 0.5);
  const member = () => generate(random, random.between(0, depth - 1));
  const data = { [random.pick(['status', 'statusCode', 'id'])]: 503, ...Object.fromEntries(some(FIELDS).map((name) => [name, member()])) };
  const methods = Object.fromEntries(some(METHODS).map((name) => [name, () => undefined]));
  const toJSON = () => data;
  const instance = (base: object, members: object) => Object.create(Object.assign(Object.create(base) as object, members)) as object;
  const unloaded = {
    get: () => {
      throw new Error('this relation is not loaded');
    },
  };
  return random.pick<() => unknown>([
    () => [member(), member()],
    () => ({ ...data, [random.pick(METHODS)]: 'text' }),
    () => ({ ...data, ...methods, toJSON }),
    () => Object.assign(instance({}, methods), data),
    () => Object.assign(instance({}, {}), data, methods),
    () => Object.assign(instance(EventEmitter.prototype, { ...methods, toJSON }), data),
    () => Object.assign(new EventEmitter().on('change', toJSON), methods, { toJSON }),
    () => Object.assign(instance({}, { toJSON }), { status: 200, request: new Readable() }),
    () => instance(Object.defineProperty({}, random.pick([...FIELDS, ...METHODS]), unloaded), { toJSON }),
  ])();
}

/** Sends each value as a payload and a signal, returns it from a step and a handler, and resolves with what was stored. */
async function store(create: typeof createQueue, values: unknown[]): Promise<unknown[]> {
  const seen: object[] = [];
  const handle = async ({ id, payload }: Job, ctx: WorkflowContext) => {
    const value = values[Number(id)];
    seen[Number(id)] = { payload, signal: await ctx.waitForSignal('value'), step: await ctx.step('load', () => value) };
    return value;
  };
  queue = await create({ storage: 'memory', log, maxAttempts: 1, handlers: { handle } });
  const stored = await Promise.all(
    values.map(async (payload, i) => {
      const { id } = await queue.enqueue({ id: String(i), type: 'handle', payload });
      await queue.signal(id, 'value', payload);
      return { result: await queue.result(id), ...seen[i] };
    }),
  );
  await queue.close();
  return stored;
}

describeWith([HISTORY], "an application's own objects", () => {
  it(`are stored as ${LAST_RELEASE} stores them`, () =>
    seeded(async (random) => {
      const values = Array.from({ length: byTier({ short: 300, full: 3000 }) }, () => generate(random, random.between(1, 3)));
      const expected = await store((await importRelease()).createQueue, values);
      expect(await store(createQueue, values)).toEqual(expected);
      expect(warnings.join()).not.toContain('looks like');
    }));
});

class Money {
  readonly #cents = 500;
  get cents(): number {
    return this.#cents;
  }
}

const LOSSES: [found: string, value: object][] = [
  ['a stream', new Readable()],
  ['an instance of Money that has only getters', new Money()],
];

describe.each<[string, string, (payload: unknown) => Promise<unknown>]>([
  ['enqueue', 'payload', (payload) => queue.enqueue({ type: 'plain', payload })],
  ['enqueueMany', 'payload', (payload) => queue.enqueueMany([1, 2].map(() => ({ type: 'plain', payload })))],
  ['a nested child', 'payload', (payload) => queue.enqueue({ type: 'plain', children: [{ type: 'plain', payload }] })],
  ['update', 'payload', (payload) => queue.update('waiting', { payload })],
  ['startOver', 'payload', (payload) => queue.cancel('waiting').then(() => queue.startOver('waiting', { payload }))],
  ['signal', 'value', (payload) => queue.signal('waiting', 'files', payload)],
  ['ctx.children', 'children[0].payload', () => queue.enqueueAndWait({ type: 'parent', maxAttempts: 1 })],
])('%s', (_, root, call) => {
  async function send(value: unknown): Promise<unknown> {
    const payload = { files: Array(200).fill(value) };
    const parent = (_job: Job, ctx: WorkflowContext) => ctx.children('all', [{ type: 'plain', payload }]).then(() => null);
    queue = await createQueue({ storage: 'memory', log, handlers: { plain: () => null, parent } });
    await queue.enqueue({ id: 'waiting', type: 'plain', delayMs: 3_600_000 });
    return call(payload);
  }

  it('logs one warning with the path of a response', async () => {
    await send({ status: 200, url: '/?key=s3cret', request: new Readable() });
    expect(warnings).toEqual([expect.stringContaining(`${root}.files[0] is stored without its request`)]);
  });

  it.each(LOSSES)('rejects %s', async (found, value) => {
    await expect(send(value)).rejects.toThrow(`${root}.files[0]: must be a JSON value, not ${found}`);
  });
});

it.each(LOSSES)('a stored or declared schedule rejects %s', async (found, payload) => {
  queue = await createQueue({ storage: 'memory', log, handlers: { plain: () => null } });
  await expect(queue.schedules.put('daily', { type: 'plain', cron: '@daily', payload })).rejects.toThrow(found);
  expect(() => queue.registry.register('other', () => null, { schedules: { daily: { cron: '@daily', payload } } })).toThrow(found);
});

it.each(LOSSES)('a step that returns %s only gets a warning, because its work is done', async (_, value) => {
  queue = await createQueue({
    storage: 'memory',
    log,
    handlers: { plain: (_job, ctx) => ctx.step('pay', () => value).then(() => 'paid') },
  });
  expect(await queue.enqueueAndWait({ type: 'plain' })).toBe('paid');
  expect(warnings).toEqual([expect.stringContaining("step 'pay' loses")]);
});

it('accepts an instance without content, with a getter next to its fields, or with toJSON', async () => {
  const values = [
    new (class Filter {})(),
    Object.assign(new Money(), { currency: 'EUR' }),
    new (class extends Money {
      toJSON() {
        return this.cents;
      }
    })(),
  ];
  queue = await createQueue({ storage: 'memory', log, handlers: { plain: ({ payload }: Job) => payload } });
  expect(await queue.enqueueAndWait({ type: 'plain', payload: values })).toEqual([{}, { currency: 'EUR' }, 500]);
});
