import { LIMITS, type EnqueueOutcome, type NewJob, type UniqueRequest } from '../../contract/index.js';
import assert from '../assert.js';
import { rejects, rejectsField, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const HOUR_MS = 3_600_000;
const REPLACE = { replace: { maxDelayMs: 10 * HOUR_MS } };

async function request(bench: Workbench, options: Partial<UniqueRequest> = {}, fields: Partial<NewJob> = {}): Promise<EnqueueOutcome> {
  const [outcome] = await bench.adapter.enqueue([bench.newJob({ unique: { key: 'key', ...options }, ...fields })]);
  return outcome!;
}

async function assertHolder(bench: Workbench, id: string | null, message?: string): Promise<void> {
  assert.deepEqual(await bench.adapter.getByKey('kit', 'key'), id === null ? null : await bench.get(id), message);
}

export const unique: KitChapter = {
  title: 'unique keys (R24, R25)',
  cases: [
    {
      title: 'are held until the job finishes by default, and a repeat returns the holder unchanged',
      only: ['unique'],
      async run(bench) {
        await assertHolder(bench, null);
        const first = await request(bench, {}, { payload: 'first' });
        assert.deepEqual([first.created, first.state], [true, 'ready']);
        const repeat = () => request(bench, { until: 'started' }, { payload: 'second', queue: 'other' });
        assert.deepEqual(await repeat(), { ...first, created: false });
        await bench.fail(await bench.take(), 0);
        const job = await bench.take();
        assert.deepEqual([job.payload, job.unique], ['first', { key: 'key', until: 'finished' }]);
        assert.deepEqual(await repeat(), { ...first, state: 'active', created: false });
        await assertHolder(bench, first.id);
        await bench.adapter.ack(job);
        await assertHolder(bench, null);
        assert.equal((await repeat()).created, true);
      },
    },
    {
      title: "are released by the first claim with until: 'started', and a retry does not take the key back",
      only: ['unique'],
      async run(bench) {
        const first = await request(bench, { until: 'started' });
        assert.deepEqual(await request(bench), { ...first, created: false });
        const job = await bench.take();
        await assertHolder(bench, null);
        const second = await request(bench, { until: 'started' }, { delayMs: HOUR_MS });
        assert.equal(second.created, true);
        await bench.fail(job, 0);
        await assertHolder(bench, second.id);
        await bench.adapter.ack(await bench.take());
        await bench.adapter.forget(first.id);
        await assertHolder(bench, second.id, 'finishing and deleting an earlier holder leaves the key with the current one');
      },
    },
    {
      title: 'are released when the job is cancelled or dead, and a redrive does not take the key back',
      only: ['unique'],
      async run(bench) {
        await bench.adapter.cancel((await request(bench)).id);
        const dead = await request(bench);
        await bench.fail(await bench.take());
        const holder = await request(bench, {}, { delayMs: HOUR_MS });
        assert.deepEqual([dead.created, holder.created], [true, true]);
        assert.equal((await bench.adapter.redrive(dead.id)).unique, undefined);
        await assertHolder(bench, holder.id);
        await bench.adapter.cancel(holder.id);
        await assertHolder(bench, null);
      },
    },
    {
      title: 'are scoped to the type, compared exactly, and separate from dedupe keys',
      only: ['unique'],
      async run(bench) {
        const keys = ['a', 'A', 'a\0', 'b:c', '{a}', 'é🙂', 'x'.repeat(LIMITS.key)];
        const pairs = [...keys.map((key) => ['a', key] as const), ['a:b', 'c'] as const, ['b', 'a'] as const];
        await bench.add({ type: 'a', dedupeKey: 'a' });
        const ids = await bench.addAll(pairs.length, (i) => ({ type: pairs[i]![0], unique: { key: pairs[i]![1] } }));
        assert.equal(new Set(ids).size, pairs.length);
        for (const [i, [type, key]] of pairs.entries()) {
          const holder = await bench.adapter.getByKey(type, key);
          assert.deepEqual([holder?.id, holder?.unique?.key], [ids[i], key]);
        }
      },
    },
    {
      title: 'can be repeated within a batch, and a failed batch neither takes a key nor replaces a payload',
      only: ['unique'],
      async run(bench) {
        const job = (key: string, payload: string) => bench.newJob({ payload, unique: { key, ...REPLACE } });
        const [first, plain, repeat] = await bench.adapter.enqueue([job('key', 'first'), bench.newJob(), job('key', 'last')]);
        assert.deepEqual([first!.created, plain!.created, repeat], [true, true, { ...first, created: false }]);
        await rejects(bench.adapter.enqueue([job('key', 'lost'), job('new', ''), bench.newJob({ id: plain!.id })]), 'conflict');
        assert.equal((await bench.get(first!.id)).payload, 'last');
        assert.equal(await bench.adapter.getByKey('kit', 'new'), null);
      },
    },
    {
      title: 'get one holder when many requests arrive at once',
      only: ['unique'],
      async run(bench) {
        const adapters = [bench.adapter, bench.capabilities.shared ? await bench.second() : bench.adapter];
        const calls = Array.from({ length: 40 }, (_, i) => adapters[i % 2]!.enqueue([bench.newJob({ unique: { key: 'key' } })]));
        const outcomes = (await Promise.all(calls)).flat();
        const jobs = await bench.all();
        assert.equal(jobs.length, 1);
        assert.equal(outcomes.filter(({ created }) => created).length, 1);
        assert.ok(outcomes.every(({ id }) => id === jobs[0]!.id));
      },
    },
    {
      title: 'replace the payload and metadata of a holder only until it has started',
      only: ['unique', 'meta'],
      async run(bench) {
        const { id } = await request(bench, {}, { payload: 'first', meta: { a: '1' } });
        const before = await bench.get(id);
        await request(bench, REPLACE, { payload: 'second', meta: { b: '2' }, priority: 9, delayMs: HOUR_MS });
        assert.deepEqual(await bench.get(id), { ...before, payload: 'second', meta: { b: '2' } });
        await request(bench, REPLACE, { payload: 'x'.repeat(5000) });
        const job = await bench.take();
        assert.deepEqual([job.payload, job.meta], ['x'.repeat(5000), undefined]);
        await bench.fail(job, HOUR_MS);
        const waiting = await bench.get(id);
        assert.equal((await request(bench, REPLACE, { payload: 'late', delayMs: 2 * HOUR_MS })).id, id);
        assert.deepEqual(await bench.get(id), waiting);
      },
    },
    {
      title: 'postpone a waiting holder as far as maxDelayMs allows, and never make it earlier by a delay',
      only: ['unique'],
      async run(bench) {
        const { id } = await request(bench, {}, { delayMs: HOUR_MS });
        const { createdAt } = await bench.get(id);
        const delayAfter = async (fields: Partial<NewJob>): Promise<number> => {
          await request(bench, REPLACE, fields);
          return (await bench.get(id)).runAt - createdAt;
        };
        assert.equal(await delayAfter({}), HOUR_MS);
        assert.equal(await delayAfter({ runAt: createdAt + 2 * HOUR_MS }), 2 * HOUR_MS);
        assert.equal(Math.floor((await delayAfter({ delayMs: 3 * HOUR_MS })) / HOUR_MS), 3);
        assert.equal(await delayAfter({ delayMs: 20 * HOUR_MS }), 10 * HOUR_MS);
      },
    },
    {
      title: 'move a waiting holder to an earlier runAt, in the order of the requests',
      only: ['unique'],
      async run(bench) {
        const { id } = await request(bench, {}, { delayMs: 5 * HOUR_MS });
        const { createdAt } = await bench.get(id);
        const hourAfter = async (maxDelayMs: number, ...hours: number[]): Promise<number> => {
          const { unique } = await bench.get(id);
          const replacing = { unique: { key: unique!.key, replace: { maxDelayMs } } };
          await bench.adapter.enqueue(hours.map((hour) => bench.newJob({ runAt: createdAt + hour * HOUR_MS, ...replacing })));
          return ((await bench.get(id)).runAt - createdAt) / HOUR_MS;
        };
        assert.equal(await hourAfter(0, 7), 5);
        assert.equal(await hourAfter(0, 4), 4);
        assert.equal(await hourAfter(10 * HOUR_MS, 9, 1, 2), 2);
        const waiting = bench.claimIds({ waitMs: 60_000 });
        await hourAfter(0, -1);
        await bench.advance(1);
        assert.deepEqual(await within(waiting, 'the claim'), [id]);
      },
    },
    {
      title: 'deliver a postponed holder at its new time instead of its old one',
      only: ['unique'],
      async run(bench) {
        const job = (key: string, delayMs: number, maxDelayMs: number) =>
          bench.newJob({ delayMs, unique: { key, replace: { maxDelayMs } } });
        const [far, , near] = await bench.adapter.enqueue([job('far', 5, 0), job('far', HOUR_MS, HOUR_MS), job('near', 5, 0)]);
        await bench.adapter.enqueue([job('near', HOUR_MS, 30)]);
        await bench.advance(60);
        assert.deepEqual(await bench.claimIds(), [near!.id]);
        await bench.assertStates({ [far!.id]: 'delayed' });
      },
    },
    {
      title: 'let one job wait while another runs, without overlap in a group of limit 1',
      only: ['unique', 'groups'],
      async run(bench) {
        const trigger = (payload: string, delayMs = 0) =>
          request(bench, { until: 'started', ...REPLACE }, { payload, delayMs, group: { key: 'key', limit: 1 } });
        await trigger('first');
        const running = await bench.take();
        const { id } = await trigger('second');
        assert.equal((await trigger('third', HOUR_MS)).id, id);
        await bench.assertStates({ [id]: 'group' });
        await bench.adapter.ack(running);
        assert.equal((await bench.take()).payload, 'third');
      },
    },
    {
      title: 'keep their holder, with its replaced payload and time, across a crash',
      only: ['unique', 'persistent'],
      async run(bench) {
        await request(bench, { until: 'started' });
        await bench.fail(await bench.take(), HOUR_MS);
        const { id } = await request(bench, { until: 'started' }, { delayMs: HOUR_MS });
        const { createdAt } = await bench.get(id);
        await request(bench, REPLACE, { payload: 'replaced', delayMs: 20 * HOUR_MS });
        await bench.crash();
        const { payload, runAt } = await bench.get(id);
        assert.deepEqual([payload, runAt], ['replaced', createdAt + 10 * HOUR_MS]);
        assert.equal((await request(bench)).id, id);
      },
    },
    {
      title: 'are rejected by name if they are invalid, or if the storage does not support them',
      async run(bench) {
        for (const key of ['', 'x'.repeat(LIMITS.key + 1)]) await rejectsField(request(bench, { key }), 'unique.key');
        await rejectsField(request(bench, { until: 'done' as 'finished' }), 'unique.until');
        await rejectsField(request(bench, { replace: { maxDelayMs: -1 } }), 'unique.replace.maxDelayMs');
        for (const other of [{ id: 'a' }, { dedupeKey: 'a' }, { parent: 'a' }, { forChildren: true }])
          await rejectsField(request(bench, {}, other), 'unique');
        if (!bench.capabilities.unique) await rejectsField(request(bench), 'unique');
        assert.deepEqual(await bench.all(), []);
      },
    },
  ],
};
