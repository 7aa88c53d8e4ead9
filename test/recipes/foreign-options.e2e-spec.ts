import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { createQueue, defineJob, type Queue } from 'orchd';
import { Guide } from '../harness/guide.js';

const GUIDE_LINES = ['bullmq', 'pg-boss'].flatMap((rival) => new Guide(`getting-started/from-${rival}.md`).text.split('\n'));
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const open = (options: object) => createQueue({ storage: 'memory', log, ...options });
const mail = defineJob('mail');
let queue: Queue;

beforeAll(async () => {
  const handlers = [
    mail.handler((_, ctx) => Reflect.apply(ctx.sleep, ctx, [1000]) as unknown),
    defineJob('step').handler((_, ctx) => Reflect.apply(ctx.step, ctx, [() => 1]) as unknown),
    defineJob('children').handler((_, ctx) => Reflect.apply(ctx.children, ctx, [[{ type: 'mail' }]]) as unknown),
  ];
  queue = await open({ handlers });
});
afterAll(() => queue.close());

const PLACES = {
  request: (options: object) => queue.enqueue({ type: 'mail', ...options }),
  definition: async (options: object) => defineJob('mail', options),
  handler: (options: object) => open({ handlers: { mail: { handle: () => null, ...options } } }),
  defaults: (defaults: object) => open({ queues: { mail: { defaults } } }),
  schedule: (options: object): Promise<Queue> => PLACES.handler({ schedules: { daily: { cron: '0 3 * * *', ...options } } }),
  createQueue: open,
};

it.each<[string, keyof typeof PLACES]>([
  ['delay', 'request'],
  ['startAfter', 'request'],
  ['expireInSeconds', 'request'],
  ['removeOnComplete', 'request'],
  ['removeOnFail', 'request'],
  ['retryDelay', 'definition'],
  ['limiter', 'handler'],
  ['attempts', 'schedule'],
  ['jobId', 'request'],
  ['singletonKey', 'request'],
  ['attempts', 'definition'],
  ['retryLimit', 'defaults'],
  ['concurrency', 'handler'],
  ['connection', 'createQueue'],
])('rejects %s in a %s, and advises what the moving guides do', async (foreign, place) => {
  const error = await PLACES[place]({ [foreign]: 1 }).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'invalid_argument' });
  const advised = /counterpart is (\w+)/.exec(String(error))?.[1];
  expect(GUIDE_LINES).toContainEqual(expect.stringMatching(`^\\|[^|]*\\b${foreign}\\b[^|]*\\|.* ${advised}: `));
});

it('advises log for logger', async () => {
  await expect(open({ logger: log })).rejects.toThrow(/counterpart is log$/);
});

it("gives the same advice for the second argument of enqueue, but not for a backoff's delay", async () => {
  await expect(queue.enqueue({ type: 'mail' }, { delay: 1 } as never)).rejects.toThrow(/second argument.*delayMs in a job request$/);
  await expect(queue.enqueue({ type: 'mail', backoff: { delay: 1 } as never })).rejects.toThrow(/which takes baseMs, capMs$/);
});

it('reports that a sleep has no name', async () => {
  await expect(queue.enqueueAndWait({ type: 'mail', maxAttempts: 1 })).rejects.toThrow("name: is missing. Write ctx.sleep('name', 1000)");
});

it.each(['step', 'children'])('reports that ctx.%s has no name', async (type) => {
  await expect(queue.enqueueAndWait({ type, maxAttempts: 1 })).rejects.toThrow('name: is missing');
});

it('reports that a single handler needs an array', async () => {
  await expect(open({ handlers: mail.handler(() => null) })).rejects.toThrow('handlers: must be an array');
});
