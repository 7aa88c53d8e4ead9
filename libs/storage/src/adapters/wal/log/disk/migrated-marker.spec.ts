import { codeOf, LogMachine } from '../log.fixture.js';
import { readMarker, writeMarker } from './migrated-marker.js';
import { MemoryFileSystem } from './memory-file-system.fixture.js';
import type { MigratedMarker } from '../../../../moving/storage-site.js';

const BEGUN: MigratedMarker = { to: 'redis://there', begunAt: '2026-01-01T00:00:00.000Z', finishedAt: null };
const FINISHED: MigratedMarker = { ...BEGUN, finishedAt: '2026-01-01T00:00:01.000Z' };

async function marked(...markers: MigratedMarker[]): Promise<LogMachine> {
  const machine = new LogMachine();
  await machine.writeAndKill(['a']);
  for (const marker of markers) await writeMarker(new MemoryFileSystem(machine.disk), '/log', marker);
  return machine;
}

describe('the marker of a directory whose jobs were migrated', () => {
  it.each([
    ['started', [BEGUN]],
    ['finished', [BEGUN, FINISHED]],
  ])('survives a power cut, and prevents the directory from opening (%s)', async (_, markers) => {
    const machine = await marked(...markers);
    machine.disk.cutPower();
    expect(await readMarker(new MemoryFileSystem(machine.disk), '/log')).toEqual(markers.at(-1));
    expect(await codeOf(machine.open())).toBe('storage_migrated');
  });

  it('prevents the directory from opening, whatever the marker contains', async () => {
    const machine = await marked();
    machine.disk.plant('/log/MIGRATED', Buffer.from('{"to"'));
    expect(await codeOf(machine.open())).toBe('storage_migrated');
  });

  it('overwrites a draft that an earlier writer left', async () => {
    const machine = await marked();
    machine.disk.plant('/log/MIGRATED.new', Buffer.from('{'));
    await writeMarker(new MemoryFileSystem(machine.disk), '/log', FINISHED);
    expect(await readMarker(new MemoryFileSystem(machine.disk), '/log')).toEqual(FINISHED);
  });

  it('is ignored when opening is forced', async () => {
    const machine = await marked(FINISHED);
    const { log, records } = await machine.open({ force: true });
    expect(records).toEqual(['a']);
    await log.close();
  });
});
