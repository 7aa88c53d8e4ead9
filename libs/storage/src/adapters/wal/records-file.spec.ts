import { jest } from '@jest/globals';
import { seededRandom } from '../../job-table/seeded-random.fixture.js';
import { GoldenMachine } from './golden.fixture.js';
import type { WalStorageAdapter } from './index.js';
import { RecordsFile } from './records-file.js';

const KIND = 'setting';
const NAMES = ['a', 'b', 'c', 'd'];

const put = (adapter: WalStorageAdapter, name: string, more = {}) =>
  adapter.changeRecord({ kind: KIND, name, text: `of ${name}\n`, durable: true, ...more });

const contentOf = (machine: GoldenMachine): string => machine.files().get('RECORDS')!.toString();

async function namesIn(machine: GoldenMachine): Promise<string[]> {
  const adapter = await machine.boot();
  const records = await adapter.listRecords(KIND);
  await adapter.close();
  for (const { name, text } of records) expect(text).toBe(`of ${name}\n`);
  return records.map(({ name }) => name);
}

describe('the file of durable shared records', () => {
  it('is written once for concurrent changes, and never for other records', async () => {
    const machine = new GoldenMachine();
    const { fs } = machine;
    const adapter = await machine.boot({ fs });
    const rename = jest.spyOn(fs, 'rename');
    await put(adapter, 'volatile', { durable: false });
    await Promise.all(NAMES.map((name) => put(adapter, name)));
    expect(rename.mock.calls.filter(([, to]) => to.endsWith('RECORDS'))).toHaveLength(1);
    machine.disk.cutPower();
    expect(await namesIn(machine)).toEqual(NAMES);
  });

  it('appends new, replaced and deleted records with one sync, which survive a power cut', async () => {
    const machine = new GoldenMachine();
    const { fs } = machine;
    const adapter = await machine.boot({ fs });
    await Promise.all([put(adapter, 'a', { text: 'old' }), put(adapter, 'b')]);
    const [rename, open] = [jest.spyOn(fs, 'rename'), jest.spyOn(fs, 'open')];
    await Promise.all([put(adapter, 'a'), put(adapter, 'b', { text: null }), put(adapter, 'c')]);
    expect([...rename.mock.calls, ...open.mock.calls].filter(([name]) => name.includes('RECORDS'))).toEqual([['/data/RECORDS', 'write']]);
    machine.disk.cutPower();
    expect(await namesIn(machine)).toEqual(['a', 'c']);
  });

  it('erases expired, replaced and deleted texts within a minute, even if nothing else is written', async () => {
    const machine = new GoldenMachine();
    const adapter = await machine.boot();
    await Promise.all([put(adapter, 'a', { text: 'secret' }), put(adapter, 'b', { text: 'secret' })]);
    await Promise.all([put(adapter, 'a'), put(adapter, 'b', { text: null }), put(adapter, 'c', { text: 'secret', ttlMs: 150_000 })]);
    machine.clock.advance(210_000);
    await adapter.close();
    expect(contentOf(machine)).not.toContain('secret');
    expect(machine.clock.pendingTimers).toBe(0);
    expect(await namesIn(machine)).toEqual(['a']);
  });

  it('erases a record that an earlier process has written when it expires', async () => {
    const machine = new GoldenMachine();
    const first = await machine.boot();
    await put(first, 'a', { ttlMs: 150_000 });
    await first.close();
    const second = await machine.boot();
    machine.clock.advance(210_000);
    await second.close();
    expect(contentOf(machine)).toBe('');
  });

  it('stays small if one record is replaced again and again', async () => {
    const machine = new GoldenMachine();
    const adapter = await machine.boot();
    for (let i = 0; i < 50; i++) await put(adapter, 'a', { text: 'x'.repeat(65_536) });
    expect(contentOf(machine).length).toBeLessThan(20 * 65_536);
    await adapter.close();
  });

  it('ignores a torn last line without a warning, and does not append to it', async () => {
    const written = new GoldenMachine();
    const first = await written.boot();
    await Promise.all([put(first, 'a'), put(first, 'b')]);
    await first.close();
    const files = written.files();
    const machine = new GoldenMachine(files.set('RECORDS', files.get('RECORDS')!.subarray(0, -5)));
    const second = await machine.boot();
    await put(second, 'c');
    await second.close();
    expect(await namesIn(machine)).toEqual(['a', 'c']);
    expect(machine.warnings.filter((warning) => warning.includes('RECORDS'))).toEqual([]);
  });

  it('is written again if it was deleted', async () => {
    const machine = new GoldenMachine();
    const adapter = await machine.boot();
    await put(adapter, 'a');
    await machine.fs.unlink('/data/RECORDS');
    await put(adapter, 'b');
    await adapter.close();
    expect(await namesIn(machine)).toEqual(['a', 'b']);
  });

  it('rejects only short-lived records at its size limit, until a purge has made room', async () => {
    const machine = new GoldenMachine();
    await machine.fs.makeFolder('/data');
    const file = new RecordsFile(machine.fs, '/data', 100);
    await file.put({ kind: KIND, name: 'a', text: 'x'.repeat(100), writtenAt: 0, ttlMs: 60_000 });
    expect(() => file.assertHasRoom(60_000)).toThrow(expect.objectContaining({ code: 'storage_full' }) as Error);
    file.assertHasRoom(undefined);
    await file.purge(() => false);
    file.assertHasRoom(60_000);
  });

  it('reports a failed write, and stores that change with the next one', async () => {
    const machine = new GoldenMachine();
    const { fs } = machine;
    const adapter = await machine.boot({ fs });
    jest.spyOn(fs, 'rename').mockRejectedValueOnce(new Error('EIO'));
    await expect(put(adapter, 'a')).rejects.toMatchObject({ code: 'outcome_unknown' });
    await put(adapter, 'b');
    await adapter.close();
    expect(await namesIn(machine)).toEqual(['a', 'b']);
  });

  it('counts the time during which the log was closed toward the expiry, and drops expired records', async () => {
    const machine = new GoldenMachine();
    const first = await machine.boot();
    await Promise.all([put(first, 'brief', { ttlMs: 1000 }), put(first, 'long', { ttlMs: 5000 })]);
    await first.close();
    machine.clock.advance(2000);
    const second = await machine.boot();
    expect(await second.listRecords(KIND)).toMatchObject([{ name: 'long', ageMs: 2000 }]);
    await put(second, 'a');
    await second.close();
    expect(contentOf(machine)).not.toContain('brief');
  });

  it('never prevents a start: a damaged byte costs at most two records, and is reported', async () => {
    const written = new GoldenMachine();
    const adapter = await written.boot();
    await Promise.all(NAMES.map((name) => put(adapter, name)));
    await adapter.close();
    const random = seededRandom(36);
    for (let round = 0; round < 40; round++) {
      const files = new Map([...written.files()].map(([name, bytes]) => [name, Buffer.from(bytes)]));
      const bytes = files.get('RECORDS')!;
      bytes[Math.floor(random() * (bytes.length - 1))]! ^= 1 + Math.floor(random() * 255);
      const machine = new GoldenMachine(files);
      expect([2, 3]).toContain((await namesIn(machine)).length);
      expect(machine.warnings).toContainEqual(expect.stringContaining('RECORDS is damaged'));
    }
  });
});
