import { silentLog } from '../logging/log.js';
import { createTestQueue, type TestQueue } from '../testing/create-test-queue.js';

const LOSS = 'is done, but its result could not be stored, because result.shops[0].prices is a Map';

let queue: TestQueue;
let runs: number;
beforeEach(async () => {
  runs = 0;
  queue = await createTestQueue({
    log: silentLog,
    handlers: {
      prices: () => ({ run: ++runs, shops: [{ prices: new Map([['book', 12]]) }] }),
      count: () => ({ count: 2n ** 60n, $lost: 'the match' }),
      parent: ({ payload }, ctx) => ctx.children('all', [{ type: payload as string }]).results(),
    },
  });
});
afterEach(() => queue.close());

it('leaves a job done whose result has lost a value, and rejects the calls that return that result', async () => {
  const { id } = await queue.enqueue({ type: 'prices' });
  const error = { code: 'already_finished', message: `job ${id} ${LOSS}` };
  await expect(queue.result(id)).rejects.toMatchObject(error);
  await expect(queue.result(id, { type: 'prices' as never })).rejects.toMatchObject(error);
  expect(await queue.waitFor(id)).toMatchObject({ state: 'done', result: { run: 1, shops: [{ prices: { $lost: 'a Map' } }] } });
});

it.each([false, true])('rejects enqueueAndWait with the done job (removeOnDone: %s)', async (removeOnDone) => {
  await expect(queue.enqueueAndWait({ type: 'prices', removeOnDone })).rejects.toMatchObject({
    code: 'already_finished',
    message: expect.stringContaining(LOSS),
    job: { id: expect.any(String), state: 'done' },
  });
  expect(runs).toBe(1);
});

it('makes a parent dead that asks for such a result', async () => {
  const parent = await queue.runToCompletion((await queue.enqueue({ type: 'parent', payload: 'prices' })).id);
  expect(parent).toMatchObject({ state: 'dead', attempts: 1, error: { message: expect.stringContaining(LOSS) } });
});

it("returns a BigInt as a string, and an application's own member $lost", async () => {
  const result = { count: '1152921504606846976', $lost: 'the match' };
  expect(await queue.enqueueAndWait({ type: 'count' })).toEqual(result);
  expect(await queue.enqueueAndWait({ type: 'parent', payload: 'count' })).toEqual([result]);
});
