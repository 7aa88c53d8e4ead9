import { ManualClock } from '../../../testing/manual-clock.js';
import { codeOf, LogMachine, numbered } from './log.fixture.js';

describe('WriteAheadLog', () => {
  it('replays the appended records in order after a clean close', async () => {
    const machine = new LogMachine();
    const { log } = await machine.open();
    const records = numbered(200);
    for (const record of records) log.append(`${record}\n`);
    await log.close();
    expect((await machine.reopen()).records).toEqual(records);
  });

  it('preserves any kind of text', async () => {
    const machine = new LogMachine();
    const records = ['', ' ', 'Zürich 日本 \u{1f600}', '{"a":"\\n"}', '\u0000\u001f\u007f\u0080\u2028', 'x'.repeat(3000)];
    await machine.writeAndKill(records);
    expect((await machine.reopen()).records).toEqual(records);
  });

  it('accepts a call as several strings, and reads a large batch in pieces', async () => {
    const machine = new LogMachine();
    const records = [...numbered(3000, 50), 'ü'.repeat(70_000), '', 'x'.repeat(140_000), ...numbered(3000, 50), '日本'];
    const { log } = await machine.open();
    const batch = log.append(records.map((record) => `${record}\n`));
    expect(log.append('one more\n')).not.toBe(batch);
    await log.close();
    expect((await machine.reopen()).records).toEqual([...records, 'one more']);
  });

  it('keeps every durable record across a power cut', async () => {
    const machine = new LogMachine();
    const records = numbered(150);
    await machine.writeAndKill(records);
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual(records);
  });

  it('numbers boots and raises the epoch floor with each, whatever the clock does', async () => {
    const machine = new LogMachine();
    const first = await machine.reopen();
    expect(first.log.epochFloor).toBe(first.clock.wallMs() * 1024);
    const second = await machine.reopen();
    expect(second.log.boot).toBe(first.log.boot + 1);
    expect(second.log.epochFloor).toBe(first.log.epochFloor + 2 ** 24);
  });

  it('ignores a clock that is centuries ahead, warns once, and reopens after the clock is corrected', async () => {
    const machine = new LogMachine();
    const first = await machine.reopen();
    const future = await machine.reopen({ clock: new ManualClock(Date.UTC(2300, 0, 1)) });
    expect(future.log.epochFloor).toBe(first.log.epochFloor + 2 ** 24);
    expect(future.warnings).toMatchObject([{ message: expect.stringContaining('far in the future') }]);
    const last = await machine.reopen();
    expect(last.log.epochFloor).toBe(future.log.epochFloor + 2 ** 24);
    expect(last.warnings).toEqual([]);
  });

  it('persists the epoch floor before it opens', async () => {
    const machine = new LogMachine();
    const { log } = await machine.open();
    machine.disk.cutPower();
    expect((await machine.reopen()).log.epochFloor).toBe(log.epochFloor + 2 ** 24);
  });

  it.each<[string | string[]]>([[''], ['no line feed'], ['one\ntwo'], [[]], [['one\n', 'two']]])(
    'rejects %j, which does not consist of complete lines',
    async (text) => {
      const { log } = await new LogMachine().open();
      expect(() => log.append(text)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
      await log.close();
    },
  );

  it('accepts nothing after close, and can be closed twice', async () => {
    const { log } = await new LogMachine().open();
    await Promise.all([log.close(), log.close()]);
    expect(() => log.append('x\n')).toThrow(expect.objectContaining({ code: 'not_open' }));
    expect(log.takes('settle')).toBe(false);
  });

  it('leaves no timer behind', async () => {
    const { log, clock } = await new LogMachine().open({ fsync: 'interval' });
    await log.append('x\n').durable();
    await log.close();
    expect(clock.pendingTimers).toBe(0);
  });
});

describe('removing the oldest segment', () => {
  async function withSegments(count: number, fsync: 'always' | 'never' = 'always') {
    const machine = new LogMachine();
    const opened = await machine.open({ fsync });
    while (opened.log.stats().segments < count) await opened.log.append(`${'x'.repeat(500)}\n`).written();
    return { machine, ...opened };
  }

  it.each(['always', 'never'] as const)('persists the copies before it removes the segment in %s', async (fsync) => {
    const { machine, log } = await withSegments(3, fsync);
    log.append('copy\n', 'compactor');
    await log.removeOldest(1);
    machine.disk.cutPower();
    expect(machine.segments).not.toContain('wal-0000000001.log');
    expect((await machine.reopen()).records).toContain('copy');
  });

  it('can be interrupted at any point', async () => {
    for (let call = 1; ; call++) {
      const { machine, log, fs } = await withSegments(3);
      let calls = 0;
      fs.fault = () => (++calls === call ? 'EIO' : undefined);
      log.append('copy\n', 'compactor');
      const code = await codeOf(log.removeOldest(1));
      machine.disk.cutPower({ names: true });
      const { records } = await machine.reopen();
      expect(machine.segments.includes('wal-0000000001.log') || records.includes('copy')).toBe(true);
      if (code === undefined) break;
      expect(call).toBeLessThan(20);
    }
  });

  it('happens once when it is requested twice', async () => {
    const { machine, log } = await withSegments(4);
    expect(await Promise.all([codeOf(log.removeOldest(1)), codeOf(log.removeOldest(1))])).toEqual([undefined, 'invalid_argument']);
    expect(machine.segments[0]).toBe('wal-0000000002.log');
    await log.close();
  });

  it('rejects any segment but the oldest, and rejects the current one', async () => {
    const { log } = await withSegments(2);
    expect(await codeOf(log.removeOldest(2))).toBe('invalid_argument');
    await log.removeOldest(1);
    expect(await codeOf(log.removeOldest(2))).toBe('invalid_argument');
    expect(log.stats()).toMatchObject({ oldestSegment: 2, currentSegment: 2, segments: 1 });
    await log.close();
  });
});
