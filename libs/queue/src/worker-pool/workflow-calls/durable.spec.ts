import { jest } from '@jest/globals';
import { OrchdError, type JobRecord } from '@orchd/storage';
import { JobSuspended, type WorkflowContext } from '../../handler/durable-context.js';
import { DiscardJob, SnoozeJob } from '../../handler/thrown-outcomes.js';
import type { JobRequest } from '../../job/job-request.js';
import { PoolFixture, turns, until } from '../pool.fixture.js';

const HOUR = 3_600_000;
const CHILDREN_WAIT = { state: 'delayed', waitsFor: 'children' };

function* numbers(count: number, type = 'echo'): Generator<JobRequest> {
  for (let payload = 0; payload < count; payload++) yield { type, payload };
}

function latch(): { promise: Promise<void>; open: () => void } {
  const { promise, resolve: open } = Promise.withResolvers<void>();
  return { promise, open };
}

describe('a durable handler', () => {
  let f: PoolFixture;
  let outcomes: string[];
  beforeEach(async () => {
    outcomes = [];
    f = await PoolFixture.create({ onDelivered: ({ type, outcome }) => type === 'main' && outcomes.push(outcome) });
    f.registry.register('echo', (job) => job.payload);
    f.handle('held');
    f.pool.start();
  });
  afterEach(() => f.close());

  function run(handler: (ctx: WorkflowContext) => unknown, request: Partial<JobRequest> = {}): Promise<string> {
    f.registry.register('main', (_, ctx) => handler(ctx));
    return f.enqueue('main', { backoff: { baseMs: 0 }, ...request });
  }
  const resultOf = async (id: string): Promise<unknown> => JSON.parse((await f.inState(id, 'done')).result ?? 'null');
  async function afterWait(id: string, releases: number): Promise<JobRecord> {
    await until(async () => (await f.record(id)).releases === releases, `wait ${releases}`);
    return f.record(id);
  }

  it('neither lists nor counts the values that orchd saves for itself', async () => {
    const id = await f.enqueueRaw({ type: 'main' });
    const [lease] = await f.storage.claim({ queue: 'default', limit: 1, owner: 'other', leaseMs: HOUR });
    await f.storage.save(lease!, 'orchd:fact', '');
    await f.storage.release(lease!);
    const names = Array.from({ length: 1000 }, (_, i) => `orchd:${i}`);
    f.registry.register('main', async (_, ctx) => (await Promise.all(names.map((name) => ctx.step(name, () => 1)))).length);
    expect(await resultOf(id)).toBe(1000);
    expect((await f.queue.saved(id, { of: 'steps', limit: 2 })).values).toMatchObject([{ name: 'orchd:0' }]);
    expect((await f.queue.timeline(id))!.entries.filter(({ kind }) => kind === 'step')).toHaveLength(1000);
  });

  describe('with inheritMeta', () => {
    beforeEach(() => {
      f.registry.register('meta', async (job, ctx) => [job.meta ?? null, ...(await ctx.outcomes().results())]);
    });

    it('passes its meta on to children and their descendants, whose own entries win', async () => {
      const requests = [{ type: 'meta', meta: { b: 'child' }, children: [{ type: 'meta' }] }];
      const handler = async ({ children }: WorkflowContext) => [
        ...(await children('with', requests, { inheritMeta: true }).results()),
        ...(await children('without', requests).results()),
      ];
      const merged = { a: 'parent', b: 'child' };
      expect(await resultOf(await run(handler, { meta: { a: 'parent', b: 'parent' } }))).toEqual([
        [merged, [merged]],
        [{ b: 'child' }, [null]],
      ]);
    });

    it('reports the child that would have too many entries', async () => {
      const meta = Object.fromEntries(Array.from({ length: 16 }, (_, i) => [`m${i}`, '']));
      const id = await run((ctx) => ctx.children('all', [{ type: 'meta', meta: { own: '' } }], { inheritMeta: true }), { meta });
      expect((await f.inState(id, 'dead')).error!.message).toMatch(/children\[0\]\.meta.* 17 entries with the inherited ones/);
    });
  });

  describe('with steps', () => {
    it('runs each step once across attempts and a retry, with one write each and one read per delivery', async () => {
      const [save, saved] = [jest.spyOn(f.storage, 'save'), jest.spyOn(f.storage, 'saved')];
      const names = ['plain', 'größe 📦', '\ud800', 'x'.repeat(255)];
      const values = [undefined, null, new Date(0), '\u0000\n'];
      const work = jest.fn((i: number) => values[i]);
      const seen: unknown[][] = [];
      const id = await run(async ({ step }) => {
        seen.push(await Promise.all(names.map((name, i) => step(name, () => work(i)))));
        if (seen.length === 1) throw new Error(`reads: ${saved.mock.calls.length}`);
        if (seen.length === 2) throw new DiscardJob('stop');
      });
      expect((await f.inState(id, 'dead')).earlierErrors).toMatchObject([{ message: 'reads: 1' }]);
      await f.queue.retry(id);
      await f.inState(id, 'done');
      expect(seen).toEqual(Array(3).fill([undefined, null, new Date(0), '\u0000\n']));
      expect([work.mock.calls.length, save.mock.calls.length]).toEqual([4, 4]);
      const { values: listed } = await f.queue.saved(id, { of: 'steps' });
      expect(listed.map(({ name }) => name).sort()).toEqual(names.toSorted());
      expect(listed).toContainEqual({ name: names[3], kind: 'step', state: null, value: '\u0000\n', error: null });
    });

    it('ignores an unknown option that is undefined, like every other call', async () => {
      const id = await run(async (ctx) => {
        await ctx.save(1, { ttlMs: undefined } as never);
        return ctx.step('a', () => ctx.attempt, { retries: undefined, backoff: { type: undefined } } as never);
      });
      expect(await resultOf(id)).toBe(1);
    });

    it('resumes from the last cursor', async () => {
      const starts: unknown[] = [];
      const id = await run(async (ctx) => {
        starts.push(await ctx.cursor());
        await Promise.all([ctx.save(1), ctx.save(ctx.attempt * 10)]);
        if (ctx.attempt === 1) throw new Error('once');
        return ctx.cursor();
      });
      expect([await resultOf(id), starts]).toEqual([20, [undefined, 10]]);
    });

    it.each<[string, (ctx: WorkflowContext) => unknown, number]>([
      ["name: 'a' is used twice", (ctx) => ctx.step('a', () => 1).then(() => ctx.sleep('a', 1)), 2],
      ['retries: is not an option of ctx.step', (ctx) => ctx.step('a', () => 1, { retries: 3 } as never), 2],
      ['options: must be {', (ctx) => ctx.step('a', () => 1, 3 as never), 2],
      ['ttlMs: is not an option of ctx.save', (ctx) => ctx.save(1, { ttlMs: 5 } as never), 2],
      ['name: must be a string', (ctx) => ctx.step('', () => 1), 2],
      ["name: 's1000' exceeds", (ctx) => Promise.all(Array.from({ length: 1001 }, (_, i) => ctx.step(`s${i}`, () => i))), 2],
      ['cannot be called inside a step', (ctx) => ctx.step('a', () => turns().then(() => ctx.sleep('b', 1))), 2],
      ['value: must not exceed 1048576 bytes', (ctx) => ctx.step('a', () => 'é'.repeat(524_288)), 1],
      ["value.a: must be a JSON value, not a RegExp (in step 'a')", (ctx) => ctx.step('a', () => ({ a: /a/ })), 1],
      ['time: must be a finite number', (ctx) => ctx.sleep('a', Infinity), 2],
      ['children: must be an iterable', (ctx) => ctx.children('a', {} as never), 2],
      ['timeout: is not an option', (ctx) => ctx.children('a', [], { timeout: 1 } as never), 2],
      ['children[0].id: cannot be used', (ctx) => ctx.children('a', [{ type: 'echo', id: 'mine' }]), 1],
      ['children[0].payload: must be a JSON value', (ctx) => ctx.children('a', [{ type: 'echo', payload: 1n }]), 2],
      ['children[1].priority: must be', (ctx) => ctx.children('a', [{ type: 'echo' }, { type: 'echo', priority: 10 }]), 2],
    ])('fails with "%s"', async (message, handler, attempts) => {
      const job = await f.inState(await run(handler, { maxAttempts: 2 }), 'dead');
      expect(job).toMatchObject({ attempts, error: { message: expect.stringContaining(message) } });
      expect((await f.queue.list()).jobs).toHaveLength(1);
    });

    it('limits a value to 64 KiB on a storage without large saves', async () => {
      f.storage.capabilities = { ...f.storage.capabilities, largeSaves: false };
      const id = await run((ctx) => ctx.step('a', () => 'é'.repeat(32_768)), { maxAttempts: 2 });
      const message = expect.stringContaining('value: must not exceed 65536 bytes');
      expect(await f.inState(id, 'dead')).toMatchObject({ attempts: 1, error: { message } });
    });

    it('does not run a step on a storage without steps', async () => {
      f.storage.capabilities = { ...f.storage.capabilities, steps: false };
      const work = jest.fn();
      const job = await f.inState(await run((ctx) => ctx.step('a', work), { maxAttempts: 1 }), 'dead');
      expect([job.error!.message, work.mock.calls]).toEqual([expect.stringContaining('does not support steps'), []]);
    });

    it('repeats the write, not the step, after a transient error', async () => {
      const save = jest.spyOn(f.storage, 'save').mockRejectedValueOnce(new OrchdError('outcome_unknown', 'no reply'));
      const id = await run((ctx) => ctx.step('a', () => ctx.attempt));
      await until(() => f.logged.some((line) => line.includes('no reply')), 'the warning');
      f.clock.advance(1000);
      expect([await resultOf(id), save.mock.calls.length]).toEqual([1, 2]);
    });

    it('stops without a failure when a save finds the lease lost', async () => {
      const reasons: unknown[] = [];
      const id = await run(
        async (ctx) => {
          try {
            return await ctx.step('a', async () => {
              if (reasons.length === 0) await f.storage.requeue({ id: 'main', epoch: ctx.epoch }, 'lease_expired');
              return reasons.length;
            });
          } finally {
            reasons.push(ctx.signal.reason);
          }
        },
        { id: 'main' },
      );
      expect([await resultOf(id), outcomes]).toEqual([1, ['done']]);
      expect(reasons[0]).toMatchObject({ reason: 'lease_lost' });
    });

    it('keeps its steps, its cursor and its sleep when it is cancelled and retried', async () => {
      const charge = jest.fn();
      const cursors: unknown[] = [];
      const id = await run(async (ctx) => {
        cursors.push(await ctx.cursor());
        await ctx.step('charge', charge);
        await ctx.save(7);
        await ctx.sleep('nap', HOUR);
      });
      const { runAt } = await afterWait(id, 1);
      await f.queue.cancel(id);
      f.clock.advance(1000);
      await f.queue.retry(id);
      expect(await afterWait(id, 1)).toMatchObject({ state: 'delayed', runAt });
      expect([charge.mock.calls.length, cursors]).toEqual([1, [undefined, 7]]);
    });

    it.each(['before', 'after'])(
      'runs no step of a job that another worker took while it was frozen %s reading the steps',
      async (when) => {
        f.storage.share();
        const charge = jest.fn();
        const freeze = async (): Promise<void> => {
          const stale = await f.record('main');
          f.clock.stall(HOUR);
          await f.storage.ack(stale, null);
          await f.storage.forget('main');
        };
        let error: unknown;
        await run(
          async (ctx) => {
            if (when === 'after') await ctx.cursor();
            await freeze();
            error = await (when === 'before' ? ctx.cursor() : ctx.step('charge', charge)).catch((thrown: unknown) => thrown);
            error ??= 'none';
          },
          { id: 'main' },
        );
        await until(() => error !== undefined, 'the handler');
        expect([error, charge.mock.calls]).toMatchObject([{ reason: 'lease_lost' }, []]);
      },
    );

    it('saves the running step of a cancelled job, and starts no other', async () => {
      const second = jest.fn();
      const id = await run((ctx) => ctx.step('a', async () => (await f.queue.cancel('main')).state).then(() => ctx.step('b', second)), {
        id: 'main',
      });
      await f.inState(id, 'cancelled');
      expect([(await f.queue.saved(id, { of: 'steps' })).values, second.mock.calls]).toMatchObject([[{ name: 'a' }], []]);
    });
  });

  describe('that sleeps', () => {
    it('waits even if it catches the error, and reports no failure', async () => {
      const caught: unknown[] = [];
      const id = await run(async (ctx) => {
        await ctx.sleep('nap', HOUR).catch((error: unknown) => caught.push(error));
        await ctx.step('after', () => caught.length).catch((error: unknown) => caught.push(error));
        return caught.length;
      });
      expect(await afterWait(id, 1)).toMatchObject({ state: 'delayed', runAt: f.clock.wallMs() + HOUR, attempts: 0, error: null });
      await until(() => caught.length === 2, 'the handler to return');
      expect(caught).toEqual([expect.any(JobSuspended), expect.any(JobSuspended)]);
      expect(f.pool.snapshot().workers.busy).toBe(0);
      f.clock.advance(HOUR);
      expect([await resultOf(id), outcomes, f.logged]).toEqual([2, ['snoozed', 'done'], []]);
    });

    it('lets a running step save its value first', async () => {
      const slow = latch();
      const work = jest.fn(() => slow.promise);
      const id = await run((ctx) => Promise.all([ctx.sleep('a', HOUR), ctx.step('slow', work), ctx.sleep('b', HOUR)]));
      await turns(20);
      expect((await f.record(id)).state).toBe('active');
      slow.open();
      await afterWait(id, 1);
      f.clock.advance(HOUR);
      await f.inState(id, 'done');
      expect(work).toHaveBeenCalledTimes(1);
    });

    it('fails instead if that step fails', async () => {
      const fail = () => turns().then(() => Promise.reject(new Error('broken')));
      const id = await run((ctx) => Promise.all([ctx.sleep('a', HOUR), ctx.step('b', fail)]), { maxAttempts: 1 });
      expect(await f.inState(id, 'dead')).toMatchObject({ releases: 0, error: { message: 'broken' } });
    });

    it('sleeps for the remaining time after a crash', async () => {
      const release = jest.spyOn(f.storage, 'release').mockResolvedValueOnce();
      const wakeAt = f.clock.wallMs() + HOUR;
      const id = await run((ctx) => ctx.sleep('nap', HOUR));
      await until(() => release.mock.calls.length === 1, 'the lost release');
      f.clock.advance(1000);
      await f.storage.requeue(await f.record(id), 'lease_expired');
      expect(await afterWait(id, 1)).toMatchObject({ state: 'delayed', runAt: wakeAt, starts: 2 });
    });

    it.each([undefined, { key: 'g', limit: 1 }, { key: 'g', limit: 2 }])(
      'skips one sleep for good when run now (group %j)',
      async (group) => {
        const id = await run(
          async (ctx) => {
            await ctx.sleep('long', 2 * HOUR);
            if (ctx.attempt === 1) throw new Error('once');
            await ctx.sleep('short', HOUR);
          },
          { group },
        );
        await afterWait(id, 1);
        await f.queue.runNow(id);
        expect(await afterWait(id, 2)).toMatchObject({ attempts: 1, runAt: f.clock.wallMs() + HOUR });
        await f.queue.runNow(id);
        await f.inState(id, 'done');
      },
    );

    it('is not throttled like a snooze loop', async () => {
      let hasSnoozed = false;
      const id = await run(async (ctx) => {
        for (let i = 0; i < 30; i++) await ctx.sleep(`nap-${i}`, 1);
        if (hasSnoozed) return;
        hasSnoozed = true;
        throw new SnoozeJob(0);
      });
      for (let waits = 1; waits <= 30; waits++) {
        await afterWait(id, waits);
        f.clock.advance(1);
      }
      await f.inState(id, 'done');
      expect(f.logged).toEqual([]);
    });

    it('keeps its sleep during a shutdown', async () => {
      const id = await run((ctx) => ctx.step('stop', () => f.pool.drain()).then(() => ctx.sleep('nap', HOUR)));
      expect(await afterWait(id, 1)).toMatchObject({ state: 'delayed', runAt: f.clock.wallMs() + HOUR });
    });
  });

  describe('with children', () => {
    it('keeps the outcomes of each call and of the enqueued children apart', async () => {
      const id = await run(
        async (ctx) => {
          const [first, second] = await Promise.all([
            ctx.children('a', numbers(600)),
            ctx.children('b', [{ type: 'echo', children: [...numbers(2)] }]),
          ]);
          return [await first.results(), await second.results(), await ctx.children('none', []).results(), await ctx.outcomes().results()];
        },
        { children: [...numbers(3)] },
      );
      expect(await resultOf(id)).toEqual([[...Array(600).keys()], [null], [], [0, 1, 2]]);
      expect(await f.storage.counts()).toMatchObject({ done: 607 });
    });

    it('is dead if a result is missing, and waits again when both are retried', async () => {
      const id = await run((ctx) => ctx.children('a', numbers(1, 'held')).results());
      const child = await f.entry(1);
      expect(await afterWait(id, 1)).toMatchObject(CHILDREN_WAIT);
      child.reject(new DiscardJob('bad row'));
      expect((await f.inState(id, 'dead')).error!.message).toBe(`child ${child.job.id} is dead: bad row`);
      await f.queue.retry(child.job.id);
      await f.queue.retry(id);
      expect(await afterWait(id, 1)).toMatchObject(CHILDREN_WAIT);
      (await f.entry(2)).resolve('fixed');
      expect(await resultOf(id)).toEqual(['fixed']);
    });

    it.each(['a timeout', 'run now'])('sees the open children after %s', async (cause) => {
      const id = await run(async (ctx) => {
        const states: string[] = [];
        const requests = [{ type: 'echo', delayMs: 2 * HOUR }, ...numbers(300), { type: 'echo', delayMs: 2 * HOUR }];
        for await (const { state } of await ctx.children('a', requests, { timeoutMs: cause === 'run now' ? undefined : HOUR }))
          states.push(state);
        return states;
      });
      await afterWait(id, 1);
      await until(async () => (await f.storage.counts()).done === 300, 'the children');
      if (cause === 'run now') await f.queue.runNow(id);
      else f.clock.advance(HOUR);
      expect(await resultOf(id)).toEqual(['delayed', ...Array<string>(300).fill('done'), 'delayed']);
    });

    it('runs no child twice after a failure in the middle, even if the children were pruned', async () => {
      const ran: unknown[] = [];
      f.registry.register('count', (job) => ran.push(job.payload));
      async function* rows(attempt: number): AsyncGenerator<JobRequest> {
        for (const request of numbers(2500, 'count')) {
          if (request.payload === 2200 && attempt === 1) {
            await until(async () => (await f.storage.counts()).done === 2000, 'two batches');
            await f.storage.prune({ keepFinished: 500, keepFinishedMs: 0, keepDeadMs: 0 });
            await f.storage.prune({ keepFinished: 500, keepFinishedMs: 0, keepDeadMs: 0 });
            throw new Error('connection lost');
          }
          yield request;
        }
      }
      const id = await run(async (ctx) => (await ctx.children('rows', rows(ctx.attempt)).results()).length);
      expect([await resultOf(id), ran.length, new Set(ran).size]).toEqual([2500, 2500, 2500]);
    });

    it('does not enqueue an open child again, because it could finish and be deleted before that', async () => {
      const enqueue = f.storage.enqueue.bind(f.storage);
      const spy = jest.spyOn(f.storage, 'enqueue').mockImplementation(async (jobs, options) => {
        const outcomes = await enqueue(jobs, options);
        if (options?.lease) throw new OrchdError('outcome_unknown', 'no reply');
        return outcomes;
      });
      const id = await run((ctx) => ctx.children('a', numbers(1, 'held')));
      await until(() => f.logged.some((line) => line.includes('no reply')), 'the warning');
      f.clock.advance(1000);
      expect([await afterWait(id, 1), spy.mock.calls.length]).toMatchObject([CHILDREN_WAIT, 2]);
    });

    it('leaves no child open when it is cancelled while adding them', async () => {
      let cancelling: Promise<unknown> | undefined;
      function* endless(): Generator<JobRequest> {
        for (let i = 0; ; i++) {
          if (i === 1500) cancelling = f.queue.cancel('main', { children: true });
          yield { type: 'echo', delayMs: HOUR };
        }
      }
      const id = await run((ctx) => ctx.children('a', endless()), { id: 'main' });
      await f.inState(id, 'cancelled');
      await cancelling;
      expect(await f.storage.counts()).toMatchObject({ delayed: 0, cancelled: 1001 });
    });
  });
});
