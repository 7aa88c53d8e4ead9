import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { WalStorageAdapter } from '../adapters/wal/index.js';
import { MemoryDisk } from '../adapters/wal/log/disk/memory-disk.fixture.js';
import { MemoryFileSystem } from '../adapters/wal/log/disk/memory-file-system.fixture.js';
import { OrchdError, type StorageAdapter } from '../contract/index.js';
import { ManualClock } from '../testing/index.js';

/*
 * These subclasses use only what 0.1.0 offered. That version did not export the types of the hooks, so programs derived them from the
 * methods.
 */
type Ticket = ReturnType<WalStorageAdapter['keep']>;
type TableEvent = Parameters<WalStorageAdapter['keep']>[0];
type Entries = Parameters<WalStorageAdapter['keepJobs']>[0];

const JOB = { id: 'a', queue: 'q', type: 't', payload: '{}' };
const CLAIM = { queue: 'q', limit: 1, owner: 'me', leaseMs: 1000 };

class AuditedWal extends WalStorageAdapter {
  readonly calls: string[] = [];

  protected override beginWith(table: Parameters<WalStorageAdapter['beginWith']>[0]): void {
    super.beginWith(table);
    this.calls.push(`begin with ${this.table.counts().ready} ready`);
  }

  protected override continueClock(latestMono: number): void {
    super.continueClock(latestMono);
    this.calls.push('continue clock');
  }

  protected override assertTakes(purpose: 'enqueue' | 'settle'): void {
    super.assertTakes(purpose);
    this.calls.push(`takes ${purpose}`);
  }

  protected override keep(event: TableEvent): Ticket {
    this.calls.push(event.kind === 'note' ? `note ${event.log.join()}` : event.kind);
    return super.keep(event);
  }

  protected override keepJobs(entries: Entries): Ticket {
    this.calls.push(...entries.map(({ id, terms }) => `keep ${id} in ${terms.queue}`));
    return super.keepJobs(entries);
  }

  protected override onShown(entries: Entries, ticket: Ticket): void {
    super.onShown(entries, ticket);
    this.calls.push(...entries.map(({ id }) => `shown ${this.table.jobs.get(id)?.state}`));
  }

  protected override barrier(): Promise<void> | null {
    this.calls.push('barrier');
    return super.barrier();
  }

  protected override keepLastWords(): void {
    super.keepLastWords();
    this.calls.push('last words');
  }
}

class GatedWal extends WalStorageAdapter {
  #isOpen = false;

  openGate(): void {
    this.#isOpen = true;
    this.wake();
  }

  protected override mayClaim(): boolean {
    return this.#isOpen && super.mayClaim();
  }
}

class FlakyMemory extends MemoryStorageAdapter {
  isFull = false;
  losesJobs = false;
  events = 0;
  barriers = 0;

  protected override assertTakes(): void {
    super.assertTakes();
    if (this.isFull) throw new OrchdError('storage_full', 'full');
  }

  protected override keep(): Ticket {
    this.events++;
    return super.keep();
  }

  protected override keepJobs(): Ticket {
    const ticket = super.keepJobs();
    return this.losesJobs ? { ...ticket, durable: () => Promise.reject(new OrchdError('storage_unavailable', 'lost')) } : ticket;
  }

  protected override barrier(): null {
    this.barriers++;
    return super.barrier();
  }
}

class ShiftedMemory extends MemoryStorageAdapter {
  protected override now(): { wall: number; mono: number } {
    return { ...super.now(), wall: this.clock.wallMs() + 1000 * this.random() };
  }
}

describe('a subclass that was written for 0.1.0', () => {
  const adapters: StorageAdapter[] = [];
  const walOptions = () => ({ dir: '/data', fs: new MemoryFileSystem(new MemoryDisk()), clock: new ManualClock() });
  async function opened<T extends StorageAdapter>(adapter: T): Promise<T> {
    adapters.push(adapter);
    await adapter.open();
    return adapter;
  }

  afterEach(() => Promise.all(adapters.splice(0).map((adapter) => adapter.close())));

  it('sees every write of the WAL adapter, and the jobs are still stored', async () => {
    const wal = await opened(new AuditedWal(walOptions()));
    await wal.enqueue([JOB]);
    const [lease] = await wal.claim(CLAIM);
    await wal.extend([{ lease: lease!, log: ['working'] }], 1000);
    await wal.release(lease!);
    await wal.get('a');
    await wal.close();
    await wal.open();
    expect(wal.calls).toEqual([
      ...['begin with 0 ready', 'continue clock', 'takes enqueue', 'keep a in q', 'shown ready', 'claim', 'note working'],
      ...['takes settle', 'settle', 'barrier', 'last words', 'clock', 'begin with 1 ready', 'continue clock'],
    ]);
  });

  it('holds back claims with mayClaim until it calls wake', async () => {
    const wal = await opened(new GatedWal(walOptions()));
    await wal.enqueue([JOB]);
    expect(await wal.claim(CLAIM)).toEqual([]);
    const waiting = wal.claim({ ...CLAIM, waitMs: 1000 });
    wal.openGate();
    expect(await waiting).toMatchObject([{ id: 'a' }]);
  });

  it('can call wake before the storage is open', () => {
    expect(() => new GatedWal(walOptions()).openGate()).not.toThrow();
  });

  it('makes the memory adapter reject writes, and nothing is stored', async () => {
    const memory = await opened(new FlakyMemory());
    memory.isFull = true;
    await expect(memory.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_full' });
    Object.assign(memory, { isFull: false, losesJobs: true });
    await expect(memory.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(await memory.get('a')).toBeNull();
    expect(memory.barriers).toBe(1);
  });

  it('sees the events of the memory adapter, which has none when it closes', async () => {
    const memory = await opened(new FlakyMemory());
    await memory.enqueue([JOB]);
    await memory.ack((await memory.claim(CLAIM))[0]!);
    await memory.close();
    expect(memory.events).toBe(2);
  });

  it('controls the time with now, clock and random', async () => {
    const memory = await opened(new ShiftedMemory({ clock: new ManualClock(5000), random: () => 0.5 }));
    await memory.enqueue([JOB]);
    expect(await memory.get('a')).toMatchObject({ createdAt: 5500 });
  });
});
