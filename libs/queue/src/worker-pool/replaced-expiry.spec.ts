import { readFileSync } from 'node:fs';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import type { JobRequest } from '../job/job-request.js';
import { silentLog } from '../logging/log.js';
import { createQueue } from '../standalone/create-queue.js';
import { createTestQueue, type TestQueue } from '../testing/create-test-queue.js';

const LIMIT_MS = 60_000;
const entries = (count: number): Record<string, string> => Object.fromEntries(Array.from({ length: count }, (_, i) => [`a${i}`, '']));

describe.each<[string, Partial<JobRequest>]>([
  ['debounce', { debounce: { key: 'doc', ms: 0 } }],
  ['unique.replace', { unique: { key: 'doc', replace: { maxDelayMs: 0 } } }],
])('a request with %s that replaces the payload of an overdue job', (_name, options) => {
  let queue: TestQueue;
  let id: string;
  const edit = (payload: string, meta?: JobRequest['meta']) => queue.enqueue({ type: 'preview', payload, meta, ...options });

  beforeEach(async () => {
    queue = await createTestQueue({
      handlers: { preview: { expireAfterMs: LIMIT_MS, handle: ({ payload, meta }) => ({ payload, meta }) } },
      log: silentLog,
    });
    await queue.pause('default');
    ({ id } = await edit('old'));
    queue.clock.advance(10 * LIMIT_MS);
  });
  afterEach(() => queue.close());

  async function resumeAfter(ms: number): Promise<unknown> {
    queue.clock.advance(ms);
    await queue.resume('default');
    await queue.drain();
    return queue.get(id);
  }

  it('runs within the limit, and shows only its own metadata', async () => {
    await edit('new', { user: 'ada' });
    const job = await resumeAfter(LIMIT_MS);
    expect(job).toMatchObject({ state: 'done' });
    expect(job).toHaveProperty('result', { payload: 'new', meta: { user: 'ada' } });
    expect(queue.enqueued()[0]!.meta).toBeUndefined();
  });

  it('expires once the request itself is late', async () => {
    await edit('new');
    const error = { message: expect.stringContaining(`${LIMIT_MS + 1} ms after`) };
    expect(await resumeAfter(LIMIT_MS + 1)).toMatchObject({ state: 'cancelled', error });
  });

  it.each([
    ['has room', { ...entries(15), unset: undefined as never }, 'done'],
    ['is full', entries(16), 'cancelled'],
  ])('is accepted if its metadata %s', async (_how, meta, state) => {
    await edit('new', meta);
    expect(await resumeAfter(0)).toMatchObject({ state, payload: 'new' });
  });
});

it('stores the time of such a request by the clock of a queue without workers, and of no other request', async () => {
  const golden = JSON.parse(readFileSync(new URL('../workflow/saved/golden.json', import.meta.url), 'utf8')) as Record<string, object>;
  const clock = new ManualClock(1_893_456_000_000);
  const adapter = new MemoryStorageAdapter({ clock });
  const queue = await createQueue({ adapter, clock });
  await queue.enqueue({ type: 'preview', debounce: { key: 'a', ms: 1 } });
  await queue.enqueue({ type: 'preview', unique: { key: 'b' } });
  const { jobs } = await adapter.list();
  await queue.close();
  expect(jobs.map(({ meta }) => meta)).toEqual([golden['2.1.0'], undefined]);
});
