import { LIMITS, type JobRecord, type StorageAdapter, type Transaction } from '../../contract/index.js';
import assert from '../assert.js';
import { rejects, rejectsField, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const LAST = 'last';
const LONGEST = `'"\\\n é🙂`.padEnd(LIMITS.broadcastBytes - 4, '"');

/** Collects the messages of a channel. `received` resolves with the earlier messages when {@link LAST} arrives. */
async function collect(adapter: StorageAdapter, channel = 'kit'): Promise<{ texts: string[]; received: Promise<string[]>; stop(): void }> {
  const texts: string[] = [];
  let finish: (texts: string[]) => void;
  const received = new Promise<string[]>((resolve) => (finish = resolve));
  const stop = await adapter.onBroadcast(channel, (text) => (text === LAST ? finish(texts) : texts.push(text)));
  return { texts, received, stop };
}

/** Returns a second client if broadcasts reach other processes, and otherwise the adapter under test. */
async function otherProcess(bench: Workbench): Promise<StorageAdapter> {
  return bench.capabilities.shared && bench.capabilities.broadcasts ? bench.second() : bench.adapter;
}

/** Behind a transaction pooler, only the sender's own listener receives a message. It must be the first one. */
function reached<T>(listeners: T[], other: StorageAdapter): T[] {
  return other.health().missesBroadcasts ? listeners.slice(0, 1) : listeners;
}

export const broadcasts: KitChapter = {
  title: 'broadcasts (R33)',
  cases: [
    {
      title: 'reach every listener of the channel once and in order, including equal messages',
      async run(bench) {
        const other = await otherProcess(bench);
        const listeners = [await collect(bench.adapter), await collect(other), await collect(other)];
        const elsewhere = await collect(other, 'kit-two');
        const texts = ['one', 'one', '', LONGEST, 'two'];
        await Promise.all(texts.map((text) => bench.adapter.broadcast('kit', text)));
        await bench.adapter.broadcast('kit', LAST);
        for (const { received } of reached(listeners, other)) assert.deepEqual(await within(received, 'a broadcast'), texts);
        assert.deepEqual(elsewhere.texts, []);
      },
    },
    {
      title: 'are neither stored for a later listener nor delivered to one that has stopped',
      async run({ adapter }) {
        const stopped = await collect(adapter);
        const witness = await collect(adapter);
        stopped.stop();
        for (const text of ['early', LAST]) await adapter.broadcast('kit', text);
        await within(witness.received, 'a broadcast');
        witness.stop();
        const late = await collect(adapter);
        for (const text of ['late', LAST]) await adapter.broadcast('kit', text);
        assert.deepEqual([await within(late.received, 'a broadcast'), witness.texts, stopped.texts], [['late'], ['early'], []]);
      },
    },
    {
      title: 'of an ack reach every listener once, when the job is done',
      async run(bench) {
        const { retention } = bench.capabilities;
        const other = await otherProcess(bench);
        const listeners = [await collect(bench.adapter), await collect(other)];
        const [first] = await bench.addAll(4);
        const reads: Promise<JobRecord | null>[] = [];
        await other.onBroadcast('kit', (text) => text === first && reads.push(other.get(text)));
        const [job, ...others] = await bench.claim({ limit: 4 });
        await bench.adapter.ack(job!, '1', { broadcast: { channel: 'kit', text: job!.id } });
        const broadcast = { channel: 'kit', text: LONGEST };
        await Promise.all(others.map((lease, i) => bench.adapter.ack(lease, null, { broadcast, remove: retention && i === 0 })));
        await bench.adapter.broadcast('kit', LAST);
        for (const { received } of reached(listeners, other))
          assert.deepEqual(await within(received, 'a broadcast'), [first, LONGEST, LONGEST, LONGEST]);
        for (const read of await Promise.all(reads)) assert.deepEqual([read?.state, read?.result], ['done', '1']);
      },
    },
    {
      title: 'of an ack are not sent if the lease was lost or the job was cancelled',
      async run(bench) {
        const { adapter } = bench;
        const other = await otherProcess(bench);
        const listeners = [await collect(adapter), await collect(other)];
        await bench.addAll(2);
        const [lost, cancelled] = await bench.claim({ limit: 2 });
        await adapter.requeue(lost!, 'hung');
        await adapter.cancel(cancelled!.id);
        const broadcast = { channel: 'kit', text: 'done' };
        for (const lease of [lost!, cancelled!]) await rejects(adapter.ack(lease, null, { broadcast }), 'lease_lost');
        await adapter.broadcast('kit', LAST);
        for (const { received } of reached(listeners, other)) assert.deepEqual(await within(received, 'a broadcast'), []);
      },
    },
    {
      title: 'of an ack are not sent if another delivery has finished and removed the job',
      only: ['retention'],
      async run(bench) {
        const { received } = await collect(bench.adapter);
        await bench.add();
        const lost = await bench.take();
        await bench.adapter.requeue(lost, 'hung');
        await bench.adapter.ack(await bench.take(), null, { remove: true });
        await bench.adapter.ack(lost, null, { remove: true, broadcast: { channel: 'kit', text: 'done' } });
        await bench.adapter.broadcast('kit', LAST);
        assert.deepEqual(await within(received, 'a broadcast'), []);
      },
    },
    {
      title: 'of an ack are checked before the job changes',
      async run(bench) {
        await bench.add();
        const job = await bench.take();
        const ack = (channel: string, text: string, transaction?: Transaction): Promise<void> =>
          bench.adapter.ack(job, null, { broadcast: { channel, text }, transaction });
        await rejectsField(ack('a b', ''), 'broadcast.channel');
        await rejectsField(ack('kit', 'x'.repeat(LIMITS.broadcastBytes + 1)), 'broadcast.text');
        await rejectsField(ack('kit', '', { query: () => Promise.resolve({ rows: [] }) }), 'broadcast');
        await rejectsField(bench.adapter.ack(job, null, { broadcast: null as never }), 'broadcast');
        await bench.assertStates({ [job.id]: 'active' });
      },
    },
    {
      title: 'are rejected by name if they are invalid',
      async run({ adapter }) {
        await rejectsField(adapter.broadcast('a b', ''), 'channel');
        await rejectsField(adapter.broadcast('kit', 'x'.repeat(LIMITS.broadcastBytes + 1)), 'text');
      },
    },
  ],
};
