import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { NewJob } from '../../contract/index.js';
import { jobsWithValues } from './golden-composed.fixture.js';
import { GoldenMachine, readGolden, recordsIn, withoutRank, writeGolden } from './golden.fixture.js';
import type { WalStorageAdapter } from './index.js';
import { settled } from './log/log.fixture.js';

/*
 * This log has removed, emptied and updated jobs, a timed pause, an extended schedule and a shared record. Every later version must read it
 * the same way. It was generated with `ORCHD_GOLDEN=write-managed npm run jest -- golden-managed`.
 */
const NAME = 'v2-managed/whole';
const CONTENT_FILE = path.join(import.meta.dirname, 'golden', 'v2-managed', 'content.json');
const HOUR_MS = 3_600_000;
const CLAIM = { queue: 'default', limit: 1, owner: 'golden', leaseMs: HOUR_MS };

const job = (id: string, more: Partial<NewJob> = {}): NewJob => ({ id, queue: 'default', type: 'noop', payload: '{}', ...more });

async function useFeatures(adapter: WalStorageAdapter): Promise<void> {
  await adapter.enqueue([job('removed', { removeOnDone: true, payload: '"secret"' })]);
  await adapter.ack((await adapter.claim(CLAIM))[0]!);

  await adapter.enqueue([job('emptied', { removeOnDone: true, dedupeKey: 'key', payload: '"secret"' })]);
  const [lease] = await adapter.claim(CLAIM);
  await adapter.save(lease!, 'step', '"secret"');
  const children = ['early', 'late'].map((id) => job(id, { parent: 'emptied', removeOnDone: true }));
  await adapter.enqueue(children, { lease });
  await adapter.ack((await adapter.claim(CLAIM))[0]!, '"secret"');
  await adapter.ack(lease!, '"secret"');
  await adapter.ack((await adapter.claim(CLAIM))[0]!, '"a later outcome"');

  await adapter.enqueue([job('updated', { payload: '"secret"' }), job('retried'), job('deleted', { payload: '"secret"' })]);
  await adapter.updateJob('updated', { payload: '"new"', priority: 9, runAt: Date.UTC(2027, 0, 1) });
  await adapter.cancel('retried');
  await adapter.redrive('retried');
  await adapter.deleteJob('deleted');

  await adapter.pause('held');
  await adapter.pause('timed', { forMs: HOUR_MS });
  await adapter.changeSchedule({ name: 'tenant:1.report', expected: null, next: { text: 'daily', dueAt: 1000 } });
  await adapter.changeRecord({ kind: 'queue-settings', name: 'mail', text: '{"workers":"🐎"}', durable: true });
}

async function writtenLog(): Promise<GoldenMachine> {
  const machine = new GoldenMachine();
  const adapter = await machine.boot();
  await useFeatures(adapter);
  await adapter.close();
  return machine;
}

async function contentOf(machine: GoldenMachine): Promise<object> {
  const adapter = await machine.boot();
  const [jobs, queues, schedules] = [await jobsWithValues(adapter), await adapter.queues(), await adapter.schedules()];
  const records = await adapter.listRecords('queue-settings');
  await adapter.close();
  return { jobs, queues, schedules, records };
}

const goldenMachine = () => new GoldenMachine(readGolden(NAME));
const goldenContent = () => JSON.parse(readFileSync(CONTENT_FILE, 'utf8')) as object;

if (process.env.ORCHD_GOLDEN === 'write-managed') {
  beforeAll(async () => {
    writeGolden(NAME, (await writtenLog()).files());
    writeFileSync(CONTENT_FILE, `${JSON.stringify(await contentOf(goldenMachine()), null, 2)}\n`);
  });
}

describe('the golden log with removed and edited jobs', () => {
  it('has the records that this version writes, including every new kind', async () => {
    const records = await recordsIn(goldenMachine());
    expect((await recordsIn(await writtenLog())).map(withoutRank)).toEqual(records);
    expect(records.map((record) => record[2])).toEqual(expect.arrayContaining(['e', 'Q', 'K']));
  });

  it('has the expected content', async () => {
    const content = await contentOf(goldenMachine());
    expect(content).toEqual(goldenContent());
    expect(content).toMatchObject({
      jobs: [
        { id: 'early', emptied: true, result: null },
        { id: 'emptied', emptied: true, payload: 'null', saved: [{ name: 'late', text: '"a later outcome"' }] },
        { id: 'late', emptied: true },
        { id: 'retried', state: 'ready' },
        { id: 'updated', state: 'delayed', payload: '"new"', priority: 9 },
      ],
      queues: [{ queue: 'default' }, { queue: 'held', paused: true }, { queue: 'timed', pausedUntil: Date.UTC(2026, 0, 1, 1) }],
      schedules: [{ name: 'tenant:1.report' }],
      records: [{ name: 'mail' }],
    });
  });

  it('keeps its content through a compaction, which drops what was removed or replaced', async () => {
    const machine = new GoldenMachine();
    const adapter = await machine.boot();
    await useFeatures(adapter);
    while (machine.files().has('wal-0000000002.log') || machine.files().has('wal-0000000001.log')) {
      await adapter.enqueue([job('churn', { payload: 'x'.repeat(2000) })]);
      await adapter.deleteJob('churn');
      await settled(20);
    }
    await adapter.close();
    const records = await recordsIn(machine);
    expect(records.filter((record) => record.includes('secret'))).toEqual([]);
    expect(records.map((record) => record[2])).toEqual(expect.arrayContaining(['Q', 'K']));
    expect(await contentOf(machine)).toEqual(goldenContent());
  });
});
