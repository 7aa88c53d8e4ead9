import { z } from 'zod';
import { createTestQueue } from '../testing/create-test-queue.js';
import { defineJob } from '../handler/define-job.js';
import { DiscardJob } from '../handler/thrown-outcomes.js';
import type { JobRequest } from '../job/job-request.js';

const ignore = (): void => undefined;
const page = defineJob<string>('page');
const report = defineJob('report', { payload: z.object({ text: z.string() }) });
const broken = (options = {}): JobRequest => report.request({ text: 'broken' }, options);

const handlers = [
  page.handler(({ payload }) => payload),
  report.handler(async ({ payload }, ctx) => {
    const text = await ctx.step('fetch', () => payload.text);
    const [result] = await ctx.children('pages', [page.request(text)]).results();
    if (result === 'broken') throw new DiscardJob('the text is broken');
    return result;
  }),
];

async function start(options: Parameters<typeof createTestQueue>[0] = { handlers }) {
  const queue = await createTestQueue({ log: { debug: ignore, warn: ignore, error: ignore }, ...options });
  queues.push(queue);
  const dead = async (request: JobRequest) => {
    const job = await queue.runToCompletion((await queue.enqueue(request)).id);
    expect(job.state).toBe('dead');
    return job;
  };
  return { queue, dead };
}

const queues: { close(): Promise<unknown> }[] = [];
afterEach(() => Promise.all(queues.splice(0).map((queue) => queue.close())));

describe('startOver', () => {
  it('repeats the steps and children with the new payload, which an update and a retry do not', async () => {
    const { queue, dead } = await start();
    const { id } = await dead(broken());
    await queue.update(id, { payload: { text: 'fixed' } });
    await queue.retry(id);
    const original = await queue.runToCompletion(id);
    expect(original.state).toBe('dead');
    const copy = await queue.startOver(id);
    expect(await queue.runToCompletion(copy.id)).toMatchObject({ state: 'done', result: 'fixed' });
    expect(await queue.get(id)).toEqual(original);
  });

  it('keeps the options, group and metadata, but not the keys or the delay', async () => {
    const { queue, dead } = await start();
    const group = { key: 'acme', limit: 2, rate: { jobs: 5, perMs: 1000 } };
    const options = { priority: 8, maxAttempts: 2, maxRequeues: 3, timeoutMs: 4000, backoff: { baseMs: 5, capMs: 6 }, removeOnDone: true };
    const kept = { ...options, group, meta: { tenant: 'acme' } };
    const keyed = await dead(broken({ ...kept, dedupeKey: 'order-1', delayMs: 60_000 }));
    const unique = await dead(broken({ unique: { key: 'u', until: 'finished' } }));
    await queue.pause('default');
    const holder = await queue.enqueue(broken({ unique: { key: 'u', until: 'finished' } }));
    expect(await queue.get((await queue.startOver(keyed.id)).id)).toMatchObject({ ...kept, state: 'ready', starts: 0, error: null });
    expect(await queue.enqueue(broken({ ...kept, dedupeKey: 'order-1', delayMs: 60_000 }))).toMatchObject({ id: keyed.id, created: false });
    expect(await queue.startOver(unique.id)).toMatchObject({ created: true });
    expect(await queue.getByKey('report', 'u')).toMatchObject({ id: holder.id });
  });

  it('creates one copy for each death of a job', async () => {
    const { queue, dead } = await start();
    const { id } = await dead(broken());
    const change = { payload: { text: 'fixed' } };
    const copy = await queue.startOver(id, change);
    expect(await queue.startOver(id, change)).toMatchObject({ id: copy.id, created: false });
    await expect(queue.startOver(id)).rejects.toMatchObject({ code: 'conflict', message: expect.stringContaining('already been started') });
    await queue.advance(1);
    await queue.retry(id);
    await queue.runToCompletion(id);
    expect(await queue.startOver(id)).toMatchObject({ created: true });
  });

  it('passes only a new payload through the enqueue middleware', async () => {
    const { queue } = await start({
      enqueueMiddleware: [
        (requests, _ctx, next) => next(requests.map((request) => ({ ...request, payload: { sealed: request.payload } }))),
      ],
    });
    for (const id of ['same', 'edited']) await queue.cancel((await queue.enqueue({ id, type: 'secret', payload: 1, delayMs: 1000 })).id);
    expect((await queue.get((await queue.startOver('same')).id))?.payload).toEqual({ sealed: 1 });
    expect((await queue.get((await queue.startOver('edited', { payload: 2 })).id))?.payload).toEqual({ sealed: 2 });
  });

  it('rejects an invalid payload, and a job that is missing, unfinished or emptied', async () => {
    const { queue, dead } = await start();
    const { id } = await dead(broken());
    await expect(queue.startOver(id, { payload: { text: 1 } })).rejects.toMatchObject({ code: 'invalid_argument', field: 'payload.text' });
    await expect(queue.startOver(id, { priority: 1 } as never)).rejects.toMatchObject({ code: 'invalid_argument' });
    await expect(queue.startOver('missing')).rejects.toMatchObject({ code: 'not_found' });
    await expect(queue.startOver((await queue.enqueue(broken({ delayMs: 1000 }))).id)).rejects.toMatchObject({ code: 'not_dead' });
    const emptied = await dead(broken({ dedupeKey: 'k', removeOnDead: true }));
    await expect(queue.startOver(emptied.id)).rejects.toMatchObject({ code: 'conflict' });
  });

  it.each(['0-first', 'z-last'])('rejects a job that was enqueued with the child %s, and that child while it has a parent', async (id) => {
    const { queue, dead } = await start();
    const parent = await dead(broken({ children: [broken({ id })] }));
    await expect(queue.startOver(parent.id)).rejects.toThrow('was enqueued with its children');
    await expect(queue.startOver(id)).rejects.toThrow(`Starting ${parent.id} over repeats all of its steps`);
    await queue.delete(parent.id);
    expect(await queue.get((await queue.startOver(id)).id)).not.toHaveProperty('parent');
  });
});
