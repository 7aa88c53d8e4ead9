import assert from '../assert.js';
import { pending, rejects, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import { METHOD_CALLS } from './method-calls.js';

const DURABILITIES = ['memory', 'os', 'interval', 'fsync', 'replicated', 'unknown'];

export const lifecycle: KitChapter = {
  title: 'opening and closing',
  cases: [
    {
      title: 'ignores a second open and a second close',
      closed: true,
      async run({ adapter }) {
        await adapter.open();
        await adapter.open();
        assert.equal(adapter.health().state, 'open');
        await adapter.close();
        await adapter.close();
        assert.equal(adapter.health().state, 'closed');
      },
    },
    {
      title: 'opens once if it is opened several times concurrently',
      closed: true,
      async run({ adapter }) {
        await Promise.all([adapter.open(), adapter.open(), adapter.open()]);
        assert.equal(adapter.health().state, 'open');
        assert.equal((await adapter.counts()).ready, 0);
      },
    },
    {
      title: 'can be closed before it is opened, and opened afterwards',
      closed: true,
      async run({ adapter }) {
        await adapter.close();
        await adapter.open();
        assert.equal(adapter.health().state, 'open');
      },
    },
    {
      title: 'is closed in the end if it is closed while it is opening',
      closed: true,
      async run({ adapter }) {
        const opening = adapter.open();
        await adapter.close();
        await opening;
        assert.equal(adapter.health().state, 'closed');
        await rejects(adapter.counts(), 'not_open');
      },
    },
    {
      title: 'is open in the end if it is opened while it is closing',
      async run({ adapter }) {
        const closing = adapter.close();
        await adapter.open();
        await closing;
        assert.equal(adapter.health().state, 'open');
      },
    },
    {
      title: 'rejects every call before it is opened',
      closed: true,
      async run({ adapter }) {
        for (const [name, call] of Object.entries(METHOD_CALLS))
          await rejects(call(adapter), 'not_open', `${name} is rejected before open`);
      },
    },
    {
      title: 'rejects every call with "starting" while it is opening',
      closed: true,
      async run({ adapter }) {
        const opening = adapter.open();
        const calls = Object.entries(METHOD_CALLS).map(([name, call]) =>
          rejects(call(adapter), 'starting', `${name} is rejected while the storage is opening`),
        );
        await Promise.all([opening, ...calls]);
      },
    },
    {
      title: 'rejects every call after it is closed',
      async run({ adapter }) {
        await adapter.close();
        for (const [name, call] of Object.entries(METHOD_CALLS))
          await rejects(call(adapter), 'not_open', `${name} is rejected after close`);
      },
    },
    {
      title: 'reports its lifecycle state in its health',
      closed: true,
      async run({ adapter }) {
        const closed = adapter.health();
        assert.deepEqual([closed.state, closed.writable], ['closed', false]);
        assert.ok(closed.reason, 'it reports why it is not writable');
        const opening = adapter.open();
        assert.deepEqual([adapter.health().state, adapter.health().writable], ['opening', false]);
        await opening;
        const open = adapter.health();
        assert.deepEqual([open.state, open.writable, open.reason], ['open', true, null]);
        await adapter.close();
        assert.deepEqual([adapter.health().state, adapter.health().writable], ['closed', false]);
      },
    },
    {
      title: 'resolves a waiting claim when it is closed',
      async run(bench) {
        const waiting = bench.claim({ waitMs: 60_000 });
        await pending(waiting, 'the claim waits');
        await within(bench.adapter.close(), 'close resolves although a claim is waiting');
        const jobs = await within(
          waiting.catch(() => []),
          'close resolves the waiting claim',
        );
        assert.deepEqual(jobs, []);
      },
    },
    {
      title: 'declares valid capabilities before it is opened',
      closed: true,
      async run({ adapter }) {
        const { kind, durability, shared, persistent } = adapter.capabilities;
        assert.ok(kind.length > 0);
        assert.ok(DURABILITIES.includes(durability), `durability must be one of ${DURABILITIES.join(', ')}, not ${durability}`);
        assert.equal(typeof shared, 'boolean');
        assert.equal(typeof persistent, 'boolean');
        assert.ok(persistent || durability === 'memory', 'a storage that is not persistent has the durability memory');
        await adapter.open();
        assert.equal(adapter.capabilities.kind, kind);
      },
    },
    {
      title: 'works and still has its jobs after it is closed and reopened',
      only: ['persistent'],
      async run(bench) {
        const id = await bench.add({ payload: 'kept' });
        await bench.adapter.close();
        await bench.adapter.open();
        assert.equal((await bench.get(id)).payload, 'kept');
      },
    },
  ],
};
