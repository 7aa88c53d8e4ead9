import { codeOf, holdSyncs, LogMachine, numbered, SEGMENT_BYTES, settled, type OpenedLog } from '../log.fixture.js';
import { HEADER_BYTES } from '../segments/segment-header.js';

const RECORD = `${'x'.repeat(500)}\n`;

/** Returns a log of several segments in the state `full`, on a disk that has no space for another spare. */
async function fullLog(segments = 1): Promise<OpenedLog & { machine: LogMachine }> {
  const machine = new LogMachine();
  const opened = await machine.open();
  while (opened.log.stats().segments < segments) await opened.log.append(RECORD, 'enqueue').durable();
  await settled();
  machine.disk.capacityBytes = machine.disk.usedBytes;
  while (opened.log.state === 'open') {
    await opened.log.append(RECORD, 'enqueue').durable();
    await settled();
  }
  return { machine, ...opened };
}

describe('a full disk', () => {
  it('is a state in which enqueues are rejected, while settles and the compactor continue', async () => {
    const { machine, log, states } = await fullLog();
    expect(states).toMatchObject([{ state: 'full', cause: { code: 'storage_full' } }]);
    expect(() => log.append('new\n', 'enqueue')).toThrow(expect.objectContaining({ code: 'storage_full' }));
    expect(log.takes('enqueue')).toBe(false);
    await log.append('ack\n', 'settle').durable();
    await log.append('copy\n', 'compactor').durable();
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual(expect.arrayContaining(['ack', 'copy']));
  });

  it('is detected while most of a segment is still free for settles', async () => {
    const { log } = await fullLog();
    const { currentOffset } = log.stats();
    expect(currentOffset).toBeLessThan(HEADER_BYTES + SEGMENT_BYTES / 2);
    await log.close();
  });

  it('makes a settle wait if it does not fit, and recovers without a restart when space is freed', async () => {
    const { machine, log, clock, states } = await fullLog();
    const settles = numbered(12, 500, 'ack').map((record) => log.append(`${record}\n`, 'settle').durable());
    await settled();
    expect(log.stats().waitingBytes).toBeGreaterThan(0);
    machine.disk.capacityBytes = Infinity;
    clock.advance(999);
    await settled();
    expect(log.state).toBe('full');
    clock.advance(1);
    await settled();
    await Promise.all(settles);
    expect(states.map(({ state }) => state)).toEqual(['full', 'open']);
    await log.append('new\n', 'enqueue').durable();
    await log.close();
    expect((await machine.reopen()).records.slice(-13)).toEqual([...numbered(12, 500, 'ack'), 'new']);
  });

  it('blocks reads behind settles that wait for space, although a later enqueue was rejected', async () => {
    const machine = new LogMachine();
    const { log, clock } = await machine.open();
    machine.disk.capacityBytes = machine.disk.usedBytes;
    // This is more than one batch, so that the enqueue gets its own.
    const settles = numbered(80, 500, 'ack').map((record) => log.append(`${record}\n`, 'settle').durable());
    const refused = log.append(RECORD, 'enqueue');
    expect(await codeOf(refused.durable())).toBe('storage_full');
    await settled();
    expect(log.stats().waitingBytes).toBeGreaterThan(0);
    expect(log.isDurable).toBe(false);
    let passed = false;
    const barrier = log.barrier().then(() => (passed = true));
    await settled();
    expect(passed).toBe(false);
    machine.disk.capacityBytes = Infinity;
    while (log.state === 'full') {
      clock.advance(1000);
      await settled();
    }
    await Promise.all([barrier, ...settles]);
    await log.close();
  });

  it('is retried every second', async () => {
    const { log, fs, clock } = await fullLog();
    for (let second = 0; second < 3; second++) {
      const before = fs.calls.length;
      clock.advance(1000);
      await settled();
      expect(fs.calls.slice(before).filter(({ method, path }) => method === 'open' && path.includes('spare'))).toHaveLength(1);
    }
    await log.close();
  });

  it('lets the compactor overtake waiting settles into its own segment, and recovers with the space that it frees', async () => {
    const { machine, log, states } = await fullLog(8);
    const settles = numbered(30, 500, 'ack').map((record) => log.append(`${record}\n`, 'settle').durable());
    await settled();
    const copies = numbered(5, 500, 'copy').map((record) => log.append(`${record}\n`, 'compactor').durable());
    await Promise.all(copies);
    expect(log.stats().waitingBytes).toBeGreaterThan(0);
    while (log.state === 'full') {
      await log.removeOldest(log.stats().oldestSegment);
      await settled();
    }
    await Promise.all(settles);
    expect(states.at(-1)).toMatchObject({ state: 'open' });
    await log.close();
    const { records } = await machine.reopen();
    expect(records).toEqual(expect.arrayContaining([...numbered(30, 500, 'ack'), ...numbered(5, 500, 'copy')]));
    expect(records.indexOf(numbered(5, 500, 'copy')[4] ?? '')).toBeLessThan(records.indexOf(numbered(30, 500, 'ack')[29] ?? ''));
  });

  it('reserves the last spare, and the segment created from it, for the compactor', async () => {
    const { log } = await fullLog();
    for (const record of numbered(50, 500, 'ack')) log.append(`${record}\n`, 'settle');
    await settled();
    const before = log.stats().currentSegment;
    await log.append(`${'x'.repeat(2500)}\n`, 'compactor').durable();
    expect(log.stats().currentSegment).toBe(before + 1);
    const { currentOffset } = log.stats();
    await settled();
    expect(log.stats().currentOffset).toBe(currentOffset);
    await log.close();
  });

  it('rejects on close the records that never fit', async () => {
    const { machine, log } = await fullLog();
    const settles = numbered(30, 500, 'ack').map((record) => codeOf(log.append(`${record}\n`, 'settle').durable()));
    await settled();
    await log.close();
    const codes = await Promise.all(settles);
    expect(codes.at(-1)).toBe('storage_full');
    const kept = (await machine.reopen()).records.filter((record) => record.startsWith('ack'));
    expect(kept).toHaveLength(codes.filter((code) => code === undefined).length);
  });

  it('lets the log open in the state full, using the spares of the previous boot', async () => {
    const { machine } = await fullLog();
    machine.disk.cutPower();
    machine.disk.capacityBytes = machine.disk.usedBytes;
    const { log, states } = await machine.open();
    expect(states).toMatchObject([{ state: 'full' }]);
    await log.append('ack\n', 'settle').durable();
    await log.close();
  });

  it('lets the log open with a shorter segment if there is no spare and little space', async () => {
    const machine = new LogMachine();
    await machine.writeAndKill(numbered(20, 100_000, 'kept'), { segmentBytes: 2 ** 20 });
    for (const name of machine.files.filter((file) => file.startsWith('spare'))) machine.remove(name);
    machine.disk.capacityBytes = machine.disk.usedBytes + 100_000;
    const again = await machine.open({ segmentBytes: 2 ** 20 });
    expect(again.states).toMatchObject([{ state: 'full' }]);
    await again.log.append('ack\n', 'settle').durable();
    await again.log.close();
    expect((await machine.reopen()).records.at(-1)).toBe('ack');
  });

  it('prevents the log from opening if there is no spare and no space', async () => {
    const machine = new LogMachine();
    await machine.reopen();
    for (const name of machine.files.filter((file) => file.startsWith('spare'))) machine.remove(name);
    machine.damage(1, (bytes) => bytes.subarray(0, HEADER_BYTES));
    machine.disk.capacityBytes = machine.disk.usedBytes;
    expect(await codeOf(machine.open())).toBe('storage_full');
    machine.disk.capacityBytes = Infinity;
    await machine.reopen();
  });

  it('rejects an enqueue larger than a segment, and continues with later records', async () => {
    const machine = new LogMachine();
    const { log, states } = await machine.open();
    machine.disk.capacityBytes = machine.disk.usedBytes;
    const large = log.append(RECORD.repeat(20), 'enqueue');
    const behind = log.append('behind\n', 'settle');
    expect(await codeOf(large.durable())).toBe('storage_full');
    await behind.durable();
    expect(states).toMatchObject([{ state: 'full' }]);
    await log.close();
    expect((await machine.reopen()).records).toEqual(['behind']);
  });

  it('rejects queued enqueues that no longer fit, while settles keep waiting', async () => {
    const machine = new LogMachine();
    const { log, fs, clock, states } = await machine.open();
    machine.disk.capacityBytes = machine.disk.usedBytes;
    const syncs = holdSyncs(fs);
    const enqueues = numbered(40, 500, 'new').map((record) => codeOf(log.append(`${record}\n`, 'enqueue').durable()));
    const settles = numbered(2, 500, 'ack').map((record) => log.append(`${record}\n`, 'settle'));
    await syncs.end();
    const codes = await Promise.all(enqueues);
    expect(states).toMatchObject([{ state: 'full' }]);
    expect(new Set(codes)).toEqual(new Set([undefined, 'storage_full']));
    machine.disk.capacityBytes = Infinity;
    clock.advance(1000);
    await Promise.all(settles.map((batch) => batch.durable()));
    await log.close();
    const kept = [...numbered(40, 500, 'new').filter((_, index) => codes[index] === undefined), ...numbered(2, 500, 'ack')];
    expect((await machine.reopen()).records).toEqual(kept);
  });

  it('leaves no partly written spare behind', async () => {
    const { machine, log } = await fullLog();
    expect(machine.files.filter((name) => name.endsWith('.new'))).toEqual([]);
    await log.close();
  });
});

describe('a full copy-on-write disk', () => {
  async function fullCopier(segmentBytes = SEGMENT_BYTES): Promise<OpenedLog & { machine: LogMachine }> {
    const machine = new LogMachine();
    machine.disk.copiesOnWrite = true;
    const opened = await machine.open({ segmentBytes });
    await opened.log.append('before\n', 'enqueue').durable();
    machine.disk.capacityBytes = machine.disk.usedBytes + 100;
    return { machine, ...opened };
  }

  it('also rejects enqueues, while settles and the compactor continue in the space of the spares', async () => {
    const { machine, log, states } = await fullCopier();
    expect(await codeOf(log.append(RECORD, 'enqueue').durable())).toBe('storage_full');
    expect(states).toMatchObject([{ state: 'full', cause: { code: 'storage_full' } }]);
    expect(() => log.append('new\n', 'enqueue')).toThrow(expect.objectContaining({ code: 'storage_full' }));
    await log.append(`ack ${RECORD}`, 'settle').durable();
    await log.append(`copy ${RECORD}`, 'compactor').durable();
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual(['before', `ack ${RECORD}`.trim(), `copy ${RECORD}`.trim()]);
  });

  it('makes settles wait if no spare is left for them, and recovers when space is freed', async () => {
    const { machine, log, clock, states } = await fullCopier();
    machine.disk.capacityBytes = 0;
    const settle = log.append('ack\n', 'settle').durable();
    await settled();
    clock.advance(1000);
    await settled();
    expect(log.stats().waitingBytes).toBe(4);
    expect(log.state).toBe('full');
    machine.disk.capacityBytes = Infinity;
    clock.advance(1000);
    await settle;
    await settled();
    expect(states.map(({ state }) => state)).toEqual(['full', 'open']);
    await log.append('new\n', 'enqueue').durable();
    await log.close();
    expect((await machine.reopen()).records).toEqual(['before', 'ack', 'new']);
  });

  it('stores a batch with a settle exactly once after a write that only partly fit', async () => {
    const { machine, log } = await fullCopier();
    machine.disk.capacityBytes = machine.disk.usedBytes + 150;
    const outcomes = [log.append('small\n', 'enqueue'), log.append(RECORD, 'settle')].map((batch) => codeOf(batch.durable()));
    expect(await Promise.all(outcomes)).toEqual([undefined, undefined]);
    machine.disk.kill();
    expect((await machine.copy().reopen()).records).toEqual(['before', 'small', RECORD.trim()]);
  });

  it('leaves no complete batch behind from a write that only partly fit', async () => {
    const { machine, log } = await fullCopier();
    machine.disk.capacityBytes = machine.disk.usedBytes + machine.disk.unsyncedBytes + 150;
    // Only the first batch fits. Both are enqueues, because a settle would be written again and overwrite what was left.
    const batches = [log.append('small\n', 'enqueue'), log.append(RECORD.repeat(5), 'enqueue')];
    expect(batches[0]).not.toBe(batches[1]);
    expect(await Promise.all(batches.map((batch) => codeOf(batch.durable())))).toEqual(['storage_full', 'storage_full']);
    machine.disk.kill();
    expect((await machine.copy().reopen()).records).toEqual(['before']);
  });

  it('does not prevent the log from being opened repeatedly', async () => {
    const segmentBytes = 2 ** 20;
    const { machine, log } = await fullCopier(segmentBytes);
    await log.append('ack\n', 'settle').durable();
    for (let boot = 0; boot < 5; boot++) {
      machine.disk.kill();
      machine.disk.capacityBytes = machine.disk.usedBytes;
      const { log: next } = await machine.open({ segmentBytes });
      await next.append(`boot ${boot}\n`, 'settle').durable();
    }
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual(['before', 'ack', 'boot 0', 'boot 1', 'boot 2', 'boot 3', 'boot 4']);
  });
});

describe('running out of file descriptors', () => {
  it('is treated like a full disk, and writing continues', async () => {
    const { log, fs, clock, states } = await new LogMachine().open();
    fs.fault = ({ method }) => (method === 'open' ? 'EMFILE' : undefined);
    while (log.state === 'open') {
      await log.append(RECORD, 'enqueue').durable();
      await settled();
    }
    await log.append('ack\n', 'settle').durable();
    fs.fault = () => undefined;
    clock.advance(1000);
    await settled();
    expect(states.map(({ state }) => state)).toEqual(['full', 'open']);
    await log.close();
  });
});

describe('segments on a small disk', () => {
  async function segmentBytesOn(machine: LogMachine, capacity: number, segmentBytes: number): Promise<number> {
    machine.disk.capacityBytes = capacity;
    return (await machine.reopen({ segmentBytes })).log.segmentBytes;
  }

  it.each([
    ['as configured if four of them fit in half the disk', 8 * 2 ** 20, 2 ** 20, 2 ** 20],
    ['made smaller if four of them do not fit in half the disk', 4 * 2 ** 20, 16 * 2 ** 20, 2 ** 19],
    ['at least 64 KiB', 2 ** 18, 16 * 2 ** 20, 64 * 1024],
    ['below 64 KiB only if configured to be', 2 ** 18, 4096, 4096],
  ])('are %s', async (_, capacity, wanted, expected) => {
    expect(await segmentBytesOn(new LogMachine(), capacity, wanted)).toBeLessThanOrEqual(expected);
    expect(await segmentBytesOn(new LogMachine(), capacity, wanted)).toBeGreaterThan(expected - 64);
  });

  it('do not shrink on every opening because of the space that the log itself uses', async () => {
    const machine = new LogMachine();
    const first = await segmentBytesOn(machine, 4 * 2 ** 20, 16 * 2 ** 20);
    for (let boot = 0; boot < 5; boot++) {
      expect(await segmentBytesOn(machine, 4 * 2 ** 20, 16 * 2 ** 20)).toBeGreaterThan(0.98 * first);
    }
  });
});
