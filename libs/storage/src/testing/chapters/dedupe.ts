import assert from '../assert.js';
import { rejects } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';

const PRUNE_ALL = { keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 1 };

export const dedupe: KitChapter = {
  title: 'repeated requests (R11)',
  cases: [
    {
      title: 'returns the existing job in its current state for an equal request with the same id',
      async run(bench) {
        const job = bench.newJob({ id: 'one', fingerprint: 'f' });
        const outcomes = [await bench.adapter.enqueue([job]), await bench.adapter.enqueue([job])];
        const lease = await bench.take();
        outcomes.push(await bench.adapter.enqueue([job]));
        await bench.adapter.ack(lease);
        outcomes.push(await bench.adapter.enqueue([job]));
        assert.deepEqual(
          outcomes.flat().map(({ id, state, created }) => [id, state, created]),
          [
            ['one', 'ready', true],
            ['one', 'ready', false],
            ['one', 'active', false],
            ['one', 'done', false],
          ],
        );
        assert.equal((await bench.all()).length, 1);
      },
    },
    {
      title: 'returns the existing job for a request with the same key and fingerprint, whatever its other fields are',
      async run(bench) {
        const id = await bench.add({ queue: 'first', dedupeKey: 'key', fingerprint: 'f', payload: 'first' });
        const [outcome] = await bench.adapter.enqueue([bench.newJob({ queue: 'second', dedupeKey: 'key', fingerprint: 'f' })]);
        assert.deepEqual(outcome, { id, state: 'ready', queue: 'first', type: 'kit', created: false });
        assert.equal((await bench.get(id)).payload, 'first');
        assert.equal((await bench.all()).length, 1);
      },
    },
    {
      title: 'rejects a different request with the same id or the same key',
      async run(bench) {
        await bench.add({ id: 'one', dedupeKey: 'key', fingerprint: 'f' });
        await rejects(bench.adapter.enqueue([bench.newJob({ id: 'one', fingerprint: 'g' })]), 'conflict');
        await rejects(bench.adapter.enqueue([bench.newJob({ dedupeKey: 'key', fingerprint: 'g' })]), 'conflict');
        await rejects(bench.adapter.enqueue([bench.newJob({ id: 'one' })]), 'conflict');
        assert.equal((await bench.all()).length, 1);
      },
    },
    {
      title: 'never treats two requests without a fingerprint as equal',
      async run(bench) {
        await bench.add({ id: 'one', dedupeKey: 'key' });
        await rejects(bench.adapter.enqueue([bench.newJob({ id: 'one' })]), 'conflict');
        await rejects(bench.adapter.enqueue([bench.newJob({ dedupeKey: 'key' })]), 'conflict');
      },
    },
    {
      title: 'rejects a request whose id and key belong to two different jobs',
      async run(bench) {
        await bench.add({ id: 'one', dedupeKey: 'key 1', fingerprint: 'f' });
        await bench.add({ id: 'two', dedupeKey: 'key 2', fingerprint: 'f' });
        await rejects(bench.adapter.enqueue([bench.newJob({ id: 'one', dedupeKey: 'key 2', fingerprint: 'f' })]), 'conflict');
      },
    },
    {
      title: 'creates one job for equal requests in a batch, and returns its id twice',
      async run(bench) {
        const byId = bench.newJob({ id: 'one', fingerprint: 'f' });
        const byKey = bench.newJob({ dedupeKey: 'key', fingerprint: 'g' });
        const outcomes = await bench.adapter.enqueue([byId, byKey, byId, byKey]);
        assert.deepEqual(
          outcomes.map(({ created }) => created),
          [true, true, false, false],
        );
        assert.deepEqual([outcomes[0]!.id, outcomes[1]!.id], [outcomes[2]!.id, outcomes[3]!.id]);
        assert.equal((await bench.claim({ limit: 10 })).length, 2);
      },
    },
    {
      title: 'rejects a whole batch that contains different requests with the same id or key',
      async run(bench) {
        const duplicates = [
          [bench.newJob({ id: 'one', fingerprint: 'f' }), bench.newJob({ id: 'one', fingerprint: 'g' })],
          [bench.newJob({ dedupeKey: 'key', fingerprint: 'f' }), bench.newJob({ dedupeKey: 'key', fingerprint: 'g' })],
          [bench.newJob({ id: 'one' }), bench.newJob({ id: 'one' })],
        ];
        for (const pair of duplicates) await rejects(bench.adapter.enqueue([bench.newJob({ id: 'good' }), ...pair]), 'conflict');
        assert.deepEqual(await bench.all(), []);
        await bench.add({ id: 'one', dedupeKey: 'key' });
      },
    },
    {
      title: 'creates one job for 50 concurrent equal requests',
      async run(bench) {
        const jobs = [bench.newJob({ id: 'one', fingerprint: 'f' }), bench.newJob({ dedupeKey: 'key', fingerprint: 'f' })];
        for (const job of jobs) {
          const outcomes = (await Promise.all(Array.from({ length: 50 }, () => bench.adapter.enqueue([job])))).flat();
          assert.equal(new Set(outcomes.map(({ id }) => id)).size, 1);
          assert.equal(outcomes.filter(({ created }) => created).length, 1);
        }
        assert.equal((await bench.all()).length, 2);
      },
    },
    {
      title: 'accepts one of 50 different requests with the same id, and rejects the others',
      async run(bench) {
        const calls = Array.from({ length: 50 }, (_, i) =>
          bench.adapter.enqueue([bench.newJob({ id: 'one', payload: String(i), fingerprint: `f${i}` })]),
        );
        const results = await Promise.allSettled(calls);
        const won = results.flatMap(({ status }, i) => (status === 'fulfilled' ? [i] : []));
        assert.equal(won.length, 1);
        assert.equal((await bench.get('one')).payload, String(won[0]));
        for (const [i, call] of calls.entries()) if (i !== won[0]) await rejects(call, 'conflict');
      },
    },
    {
      title: 'frees an id or key only when its job is deleted',
      async run(bench) {
        const job = bench.newJob({ id: 'one', dedupeKey: 'key', fingerprint: 'f' });
        await bench.adapter.enqueue([job]);
        await bench.adapter.ack(await bench.take());
        await rejects(bench.adapter.enqueue([bench.newJob({ dedupeKey: 'key', fingerprint: 'g' })]), 'conflict');
        await bench.advance(10);
        assert.equal(await bench.adapter.prune(PRUNE_ALL), 1);
        const [outcome] = await bench.adapter.enqueue([{ ...job, fingerprint: 'g' }]);
        assert.deepEqual([outcome!.id, outcome!.created, outcome!.state], ['one', true, 'ready']);
        assert.equal(
          (await bench.adapter.enqueue([{ ...job, id: 'two', fingerprint: 'g' }]))[0]!.id,
          'one',
          'the key belongs to the new job',
        );
      },
    },
    {
      title: 'keeps the key of a new job when another job is deleted',
      async run(bench) {
        for (const print of ['f', 'g']) {
          await bench.add({ dedupeKey: 'key', fingerprint: print });
          await bench.adapter.cancel((await bench.all({ state: 'ready' }))[0]!.id);
          await bench.advance(10);
          assert.equal(await bench.adapter.prune(PRUNE_ALL), 1);
        }
        const id = await bench.add({ dedupeKey: 'key', fingerprint: 'h' });
        await bench.add({ dedupeKey: 'other key' });
        await bench.adapter.ack(await bench.take());
        const [outcome] = await bench.adapter.enqueue([bench.newJob({ dedupeKey: 'key', fingerprint: 'h' })]);
        assert.deepEqual([outcome!.id, outcome!.created], [id, false]);
      },
    },
    {
      title: 'does not let a job inherit the leases of a deleted job with the same id',
      async run(bench) {
        await bench.add({ id: 'one' });
        const first = await bench.take();
        await bench.adapter.requeue(first, 'hung');
        await bench.adapter.ack(await bench.take());
        await bench.advance(10);
        assert.equal(await bench.adapter.prune(PRUNE_ALL), 1);
        await bench.add({ id: 'one' });
        const second = await bench.take();
        assert.ok(second.epoch > first.epoch, 'its epochs are above those of the deleted job');
        await rejects(bench.adapter.ack(first), 'lease_lost', 'a late worker of the deleted job is rejected');
        await bench.adapter.ack(second);
      },
    },
  ],
};
