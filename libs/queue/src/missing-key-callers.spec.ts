import type { WorkflowContext } from './handler/durable-context.js';
import type { Job } from './job/job.js';
import { CAUSES, MixedFleet, NAMES_THE_SETTING, PLACEHOLDER } from './missing-key.fixture.js';
import type { Queue } from './standalone/create-queue.js';
import { HOUR, latch } from './workflow/workflow.fixture.js';
import { turns } from './worker-pool/pool.fixture.js';

const running = latch();
const handlers = {
  succeeds: () => 'secret',
  fails: async (_: Job, ctx: WorkflowContext) => {
    await ctx.step('first', () => 'secret');
    ctx.log('secret');
    throw new Error('secret');
  },
  sleeps: (_: Job, ctx: WorkflowContext) => ctx.sleep('pause', HOUR),
  fansOut: {
    handle: (_: Job, ctx: WorkflowContext) => ctx.children('parts', [{ type: 'part', payload: 'secret', delayMs: HOUR }]),
    onCancel: () => undefined,
  },
  part: () => undefined,
  runs: () => running.promise,
};

describe.each(CAUSES)('a caller with %s', (cause) => {
  let fleet: MixedFleet;
  let keyed: Queue;
  let blind: Queue;

  beforeEach(async () => {
    fleet = new MixedFleet(cause);
    keyed = await fleet.keyed();
    blind = await fleet.blind();
  });
  afterEach(() => fleet.close());

  /** Resolves with the id of a job that a keyed worker has run until it reached this state. */
  async function jobIn(type: keyof typeof handlers, state: Job['state']): Promise<string> {
    const { id } = await keyed.enqueue({ type, payload: 'secret', maxAttempts: 1 });
    const worker = await fleet.keyed({ handlers });
    await fleet.reaches(id, { state });
    await worker.close();
    return id;
  }
  const delayed = async (): Promise<string> => (await keyed.enqueue({ type: 'later', payload: 'secret', delayMs: HOUR })).id;
  const stateOf = async (id: string): Promise<unknown> => (await fleet.storage.get(id))?.state;

  it('rejects reads and copies at once, and changes nothing', async () => {
    const [done, dead, sleeping] = [await jobIn('succeeds', 'done'), await jobIn('fails', 'dead'), await jobIn('sleeps', 'delayed')];
    const before = await keyed.list();
    for (const call of [
      () => blind.get(done),
      () => blind.result(done),
      () => blind.result(sleeping),
      () => blind.saved(dead, { of: 'steps' }),
      () => blind.startOver(dead),
      () => blind.retry(dead, { from: 'first' }),
      () => blind.runNow(sleeping),
    ])
      await expect(call()).rejects.toMatchObject(NAMES_THE_SETTING);
    expect(await keyed.list()).toEqual(before);
  });

  it('lists placeholders, or rejects if it has no keys', async () => {
    await jobIn('fails', 'dead');
    const shown = { error: { message: PLACEHOLDER } };
    const { jobs } = await blind.list({ brief: true });
    expect(jobs).toMatchObject([{ ...shown, payload: null }]);
    expect(await blind.get(jobs[0]!.id, { brief: true })).toEqual(jobs[0]);
    if (cause === 'no keys') await expect(blind.list()).rejects.toMatchObject(NAMES_THE_SETTING);
    else expect((await blind.list()).jobs).toMatchObject([{ ...shown, payload: PLACEHOLDER }]);
  });

  it('finds no unreadable payload in a search, which rejects if it has no keys', async () => {
    await delayed();
    const found = await blind.search({ payload: 'secret' }).catch((error: unknown) => error);
    expect(found).toMatchObject(cause === 'no keys' ? NAMES_THE_SETTING : { jobs: [] });
  });

  it('changes single jobs, and keeps their payloads', async () => {
    const [id, dead] = [await delayed(), await jobIn('fails', 'dead')];
    const replies = [await blind.update(id, { priority: 1 }), await blind.runNow(id), await blind.cancel(id), await blind.retry(dead)];
    expect(replies.map(({ state, payload }) => [state, payload])).toEqual(
      ['delayed', 'ready', 'cancelled', 'ready'].map((state) => [state, PLACEHOLDER]),
    );
    expect(JSON.stringify(replies)).not.toContain('enc1');
    expect((await keyed.list()).jobs.map(({ payload }) => payload)).toEqual(['secret', 'secret']);
    expect([await blind.delete(id), await stateOf(id)]).toEqual([true, undefined]);
  });

  it('replaces a payload that it cannot read', async () => {
    const [id, dead] = [await delayed(), await jobIn('fails', 'dead')];
    await blind.update(id, { payload: 'new' });
    const copy = await blind.startOver(dead, { payload: 'new' });
    expect([(await keyed.get(id))!.payload, (await keyed.get(copy.id))!.payload]).toEqual(['new', 'new']);
  });

  it.each([false, true])('cancels a parent that has onCancel, and its children (force: %s)', async (force) => {
    const id = await jobIn('fansOut', 'delayed');
    await blind.cancel(id, { children: true, force });
    expect((await keyed.list({ type: 'part' })).jobs).toMatchObject([{ state: 'cancelled' }]);
    expect((await keyed.get(id))!.cleanUp === 'started').toBe(!force);
  });

  it('cancels a running job and its descendants', async () => {
    const { id } = await keyed.enqueue({ type: 'parent', payload: 'secret', children: [{ id: 'child', type: 'runs', payload: 'secret' }] });
    await fleet.keyed({ handlers });
    await fleet.reaches('child', { state: 'active' });
    await Promise.all([blind.cancel(id, { children: true }), turns(10).then(() => fleet.pass(15_000))]);
    expect([await stateOf(id), await stateOf('child')]).toEqual(['cancelled', 'cancelled']);
  });

  it('retries in bulk, except for a job whose reason to stay dead is unreadable', async () => {
    const [copied, other] = [await jobIn('fails', 'dead'), await jobIn('fails', 'dead')];
    await keyed.startOver(copied);
    expect(await blind.bulk('retry', { type: 'fails' })).toMatchObject({ count: 1, skippedBy: { missing_key: 1 } });
    expect([await stateOf(copied), await stateOf(other)]).toEqual(['dead', 'ready']);
    expect(await blind.bulk('retry', { type: 'fails' }, { force: true })).toMatchObject({ count: 1 });
  });

  it.each([false, true])('runs jobs in bulk, except for one whose sleep is unreadable (stopWaiting: %s)', async (stopWaiting) => {
    const [sleeping, other] = [await jobIn('sleeps', 'delayed'), await delayed()];
    expect(await blind.bulk('run', {}, { all: true, stopWaiting })).toMatchObject({ count: 1, skippedBy: { missing_key: 1 } });
    expect([await stateOf(sleeping), await stateOf(other)]).toEqual(['delayed', 'ready']);
  });

  it('cancels and deletes in bulk', async () => {
    await jobIn('sleeps', 'delayed');
    await jobIn('fails', 'dead');
    await jobIn('fansOut', 'delayed');
    expect((await blind.bulk('cancel', {}, { all: true, children: true })).skippedBy?.missing_key).toBeUndefined();
    expect((await keyed.list({ state: 'cancelled' })).jobs.map(({ type }) => type).sort()).toEqual(['part', 'sleeps']);
    expect(await blind.bulk('delete', {}, { all: true })).toMatchObject({ count: 4, skipped: 0 });
  });
});
