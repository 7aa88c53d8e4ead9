import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { NewJob } from '../../contract/index.js';
import { jobsWithValues } from './golden-composed.fixture.js';
import { GoldenMachine, readGolden, recordsIn, writeGolden } from './golden.fixture.js';
import type { WalStorageAdapter } from './index.js';
import { settled } from './log/log.fixture.js';

/*
 * This log has rates, held groups, signals and a note. Every later version must read it the same way. It was generated with
 * `ORCHD_GOLDEN=write-signalled npm run jest -- golden-signalled`.
 */
const NAME = 'v2-signalled/whole';
const CONTENT_FILE = path.join(import.meta.dirname, 'golden', 'v2-signalled', 'content.json');
const HOUR_MS = 3_600_000;
const CLAIM = { queue: 'default', limit: 1, owner: 'golden', leaseMs: HOUR_MS };

const job = (id: string, more: Partial<NewJob> = {}): NewJob => ({ id, queue: 'default', type: 'noop', payload: '{}', ...more });

async function useFeatures(adapter: WalStorageAdapter): Promise<void> {
  await adapter.enqueue([job('waiting'), job('woken', { priority: 0 })]);
  const [waiting, woken] = await adapter.claim({ ...CLAIM, limit: 2 });
  await adapter.save(waiting!, 'step', '"value"', { note: 'a "note"' });
  await adapter.signal('waiting', 'go', '"first 🐎"\n', { key: 'a "key"' });
  await adapter.signal('waiting', 'other', '"second"');
  await adapter.release(waiting!, { forSignal: { name: 'go', seen: 1 }, inMs: HOUR_MS });
  await adapter.release(woken!, { forSignal: { name: 'go', seen: 0 } });
  await adapter.signal('woken', 'go', 'null');

  await adapter.enqueue(['limited', 'limited-next'].map((id) => job(id, { group: { key: 'limited', limit: 1 } })));
  await adapter.release((await adapter.claim(CLAIM))[0]!, { holdGroup: true, inMs: HOUR_MS });
  const group = { key: 'a "tenant" 🐎', limit: 5, rate: { jobs: 2, perMs: HOUR_MS + 1 } };
  await adapter.enqueue(['rated-1', 'rated-2', 'rated-3'].map((id) => job(id, { group })));
  await adapter.pauseGroup('default', 'paused');
  await adapter.pauseGroup('default', 'resumed');
  await adapter.resumeGroup('default', 'resumed');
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
  const [jobs, { groups }, signals] = [await jobsWithValues(adapter), await adapter.groups('default'), await adapter.signals('waiting')];
  machine.clock.advance(HOUR_MS);
  const anHourLater = (await adapter.claim({ ...CLAIM, limit: 10 })).map(({ id }) => id);
  await adapter.close();
  return { jobs, groups, signals, anHourLater };
}

const goldenMachine = () => new GoldenMachine(readGolden(NAME));
const goldenContent = () => JSON.parse(readFileSync(CONTENT_FILE, 'utf8')) as object;

if (process.env.ORCHD_GOLDEN === 'write-signalled') {
  beforeAll(async () => {
    writeGolden(NAME, (await writtenLog()).files());
    writeFileSync(CONTENT_FILE, `${JSON.stringify(await contentOf(goldenMachine()), null, 2)}\n`);
  });
}

describe('the golden log with held groups and signals', () => {
  it('has the records that this version writes, including every new kind', async () => {
    const records = await recordsIn(goldenMachine());
    expect(await recordsIn(await writtenLog())).toEqual(records);
    expect(records.map((record) => record[2])).toEqual(expect.arrayContaining(['g', 'W', 'i', 'I']));
  });

  it('has the expected content', async () => {
    const content = await contentOf(goldenMachine());
    expect(content).toEqual(goldenContent());
    expect(content).toMatchObject({
      groups: [
        { key: 'limited', waiting: 2, hold: { reason: 'rate_limited' } },
        { waiting: 1, slots: 2, hold: { reason: 'rate', until: Date.UTC(2026, 0, 1, 0, 30) + 1 } },
        { key: 'paused', hold: { reason: 'paused' } },
      ],
      signals: [
        { seq: 1, name: 'go', key: 'a "key"' },
        { seq: 2, name: 'other', key: null },
      ],
      anHourLater: ['waiting', 'rated-1', 'rated-2', 'limited', 'rated-3', 'woken'],
    });
  });

  it('keeps its content through a compaction, which drops the time of the resumed group', async () => {
    const machine = new GoldenMachine();
    const adapter = await machine.boot();
    await useFeatures(adapter);
    while (machine.files().has('wal-0000000002.log') || machine.files().has('wal-0000000001.log')) {
      await adapter.enqueue([job('churn', { payload: 'x'.repeat(2000) })]);
      await adapter.deleteJob('churn');
      await settled(20);
    }
    await adapter.close();
    expect((await recordsIn(machine)).filter((record) => record.includes('resumed'))).toEqual([]);
    expect(await contentOf(machine)).toEqual(goldenContent());
  });
});
