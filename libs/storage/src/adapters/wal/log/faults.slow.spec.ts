import type { OrchdError } from '../../../contract/errors.js';
import { repeatsOfTier } from '../../../testing/tier.fixture.js';
import { segmentName } from './segments/file-names.js';
import { codeOf, LogMachine, numbered, settled } from './log.fixture.js';
import { systemError, type Call } from './disk/memory-file-system.fixture.js';

/** The result that the caller received for each record. */
interface Ledger {
  acked: string[];
  refused: string[];
  unknown: string[];
}

const RECORDS = numbered(40, 180);

/** Runs a boot that uses everything: several segments, unsynced records, a removed segment and a close. */
async function scenario(machine: LogMachine, fault: (call: Call) => string | undefined): Promise<{ ledger: Ledger; failed: boolean }> {
  const ledger: Ledger = { acked: [], refused: [], unknown: [] };
  const { log, states, clock } = await machine.open({ preamble: () => 'state\n' }, { fault });
  /** A full disk is retried every second. A result that is still pending then may arrive on close. */
  const soon = async (answer: Promise<unknown>) => {
    let come = false;
    void answer.finally(() => (come = true));
    for (let second = 0; second < 3 && !come; second++) {
      await settled(10);
      clock.advance(second * 1000);
    }
  };
  const waiting: Promise<unknown>[] = [];
  for (const [index, record] of RECORDS.entries()) {
    try {
      const batch = log.append(`${record}\n`, 'settle');
      const told = (error: OrchdError) => (error.code === 'outcome_unknown' ? ledger.unknown : ledger.refused).push(record);
      const answer = batch.durable().then(() => ledger.acked.push(record), told);
      if (index % 3 === 0) await soon(answer);
      waiting.push(answer);
    } catch {
      ledger.refused.push(record);
    }
    if (index === 30) await soon(codeOf(log.removeOldest(log.stats().oldestSegment)));
  }
  await codeOf(log.close());
  await Promise.all(waiting);
  return { ledger, failed: states.some(({ state }) => state === 'failed') };
}

/** Segment 1 may have been removed by then, together with its records. */
function expectHonest(records: string[], { acked, refused }: Ledger): void {
  const kept = records.filter((record) => record !== 'state' && record !== 'old');
  const oldest = RECORDS.indexOf(kept[0] ?? '');
  expect(kept.filter((record) => refused.includes(record))).toEqual([]);
  expect(acked.filter((record) => RECORDS.indexOf(record) >= oldest && !kept.includes(record))).toEqual([]);
}

describe.each(['once', 'from then on'] as const)('the n-th file system call fails, %s', (how) => {
  it.each(repeatsOfTier(['EIO', 'ENOSPC', 'short']))(
    'with %s, for every n: nothing acknowledged is lost, and nothing rejected appears',
    async (code) => {
      let reached = true;
      for (let n = 1; reached; n++) {
        const machine = new LogMachine();
        await machine.writeAndKill(['old']);
        reached = false;
        const fault = ({ number, method }: Call) => {
          if (method === 'close' || (how === 'once' ? number !== n : number < n)) return undefined;
          reached = true;
          return code === 'short' && method !== 'write' ? 'EIO' : code;
        };
        const outcome = await scenario(machine, fault).catch((error: OrchdError) => error);
        machine.disk.cutPower();
        const { records } = await machine.reopen();
        if (outcome instanceof Error) expect(outcome.code).toMatch(/^storage_(unavailable|full)$/);
        else expectHonest(records, outcome.ledger);
        expect((await machine.reopen()).records).toEqual(records);
      }
    },
  );
});

describe('a failed write or sync', () => {
  it.each(['write', 'sync'])(
    '(%s) leaves the outcome of the batch in flight unknown, rejects all others, and stops all further writes',
    async (method) => {
      const machine = new LogMachine();
      const { log, fs, states } = await machine.open();
      await log.append('safe\n').durable();
      fs.fault = (call) => (call.method === method ? 'EIO' : undefined);
      const inFlight = log.append('in flight\n').durable();
      await settled(0);
      const told = codeOf(inFlight);
      const behind = log.append('behind\n'.repeat(1000));
      expect([await told, await codeOf(behind.durable()), await codeOf(behind.written())]).toEqual([
        'outcome_unknown',
        'storage_unavailable',
        'storage_unavailable',
      ]);
      fs.fault = () => undefined;
      const before = fs.calls.length;
      expect(() => log.append('later\n')).toThrow(expect.objectContaining({ code: 'storage_unavailable' }));
      expect(await codeOf(log.barrier())).toBe('storage_unavailable');
      expect(await codeOf(log.removeOldest(1))).toBe('storage_unavailable');
      await log.close();
      expect(fs.calls.slice(before)).toEqual([]);
      expect(states).toMatchObject([{ state: 'failed', cause: { code: 'storage_unavailable' } }]);
      expect(log.stats().state).toBe('failed');
    },
  );

  it('includes a write that stops halfway without an error', async () => {
    const machine = new LogMachine();
    const { log, fs } = await machine.open();
    fs.fault = ({ method }) => (method === 'write' ? 'short' : undefined);
    expect(await codeOf(log.append('half\n').durable())).toBe('outcome_unknown');
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual([]);
  });

  it('stops all further writes even if the next flush is already scheduled', async () => {
    const machine = new LogMachine();
    const { log, fs } = await machine.open();
    let fail: (error: Error) => void;
    fs.gate = () => new Promise((_, reject) => (fail = reject));
    const lost = log.append('lost\n');
    const told = codeOf(lost.durable());
    await lost.written();
    await settled();
    log.append('behind\n');
    fail!(systemError('EIO', 'log'));
    fs.gate = undefined;
    const before = fs.calls.length;
    expect(await told).toBe('outcome_unknown');
    await settled();
    await log.close();
    expect(fs.calls.slice(before)).toEqual([]);
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual([]);
  });

  it('also fails a record that was written earlier but not yet synced', async () => {
    const { log, fs } = await new LogMachine().open();
    const claim = log.append('claim\n');
    await claim.written();
    fs.fault = ({ method }) => (method === 'sync' ? 'EIO' : undefined);
    expect(await codeOf(log.append('ack\n').durable())).toBe('outcome_unknown');
    expect(await codeOf(claim.durable())).toBe('outcome_unknown');
    await log.close();
  });

  it('is never retried, so a later sync cannot acknowledge data that the failed one dropped', async () => {
    const machine = new LogMachine();
    const { log, fs } = await machine.open();
    let syncs = 0;
    fs.fault = ({ method }) => (method === 'sync' && ++syncs === 1 ? 'EIO' : undefined);
    const codes = await Promise.all(numbered(5).map((record) => codeOf(log.append(`${record}\n`).durable())));
    expect(new Set(codes)).toEqual(new Set(['outcome_unknown']));
    await log.close();
    machine.disk.cutPower();
    expect((await machine.reopen()).records).toEqual([]);
  });

  it.each(['always', 'interval', 'never'] as const)('during close is reported, and the directory is unlocked, in %s', async (fsync) => {
    const machine = new LogMachine();
    const { log, fs, states } = await machine.open({ fsync });
    await log.append('x\n').written();
    fs.fault = ({ method }) => (method === 'sync' ? 'EIO' : undefined);
    expect(await codeOf(log.close())).toBe('storage_unavailable');
    expect(states).toMatchObject([{ state: 'failed' }]);
    expect((await machine.reopen()).records).toEqual(['x']);
  });

  it('in the background, in interval mode, fails the log', async () => {
    const { log, fs, clock, states } = await new LogMachine().open({ fsync: 'interval' });
    await log.append('x\n').durable();
    await settled();
    fs.fault = ({ method }) => (method === 'sync' ? 'EIO' : undefined);
    clock.advance(50);
    await settled();
    expect(states).toMatchObject([{ state: 'failed' }]);
    await log.close();
  });
});

describe('a takeover by another process', () => {
  it('is detected within a second, and stops this log', async () => {
    const machine = new LogMachine();
    const { log, clock, states } = await machine.open();
    machine.stealLock();
    await (await machine.open()).log.close();
    clock.advance(1000);
    await settled();
    expect(states).toMatchObject([{ state: 'failed', cause: { message: expect.stringContaining('has taken over') } }]);
    expect(log.takes('settle')).toBe(false);
    await log.close();
  });

  it('is detected before a new segment is started', async () => {
    const machine = new LogMachine();
    const { log } = await machine.open();
    machine.stealLock();
    await (await machine.open()).log.close();
    const { segments } = machine;
    expect(await codeOf(log.append(`${'x'.repeat(5000)}\n`).durable())).toBe('storage_unavailable');
    expect(machine.segments).toEqual(segments);
    await log.close();
  });
});

describe('a directory that disappears while the log writes to it', () => {
  const losses: [string, (machine: LogMachine) => void][] = [
    ['deleted', ({ disk, files }) => files.forEach((name) => disk.forget(`/log/${name}`))],
    ['replaced by a copy', (machine) => machine.files.forEach((name) => machine.renameFile(name, name))],
    ['without its current segment', (machine) => machine.remove(segmentName(1))],
  ];

  it.each(losses)('is detected within a second, and nothing more is acknowledged: %s', async (_, lose) => {
    const machine = new LogMachine();
    const { log, clock, states } = await machine.open();
    await log.append('x\n').durable();
    lose(machine);
    clock.advance(1000);
    await settled();
    expect(states).toMatchObject([{ state: 'failed', cause: { message: expect.stringContaining('deleted or replaced') } }]);
    expect(log.takes('settle')).toBe(false);
    await log.close();
  });

  it.each(losses)('is detected before a new segment is started: %s', async (_, lose) => {
    const machine = new LogMachine();
    const { log } = await machine.open();
    lose(machine);
    expect(await codeOf(log.append(`${'x'.repeat(5000)}\n`).durable())).toBe('storage_unavailable');
    await log.close();
  });

  it('is not assumed when the directory merely cannot be inspected', async () => {
    const { log, fs, clock, states } = await new LogMachine().open();
    fs.fault = ({ method }) => (['open', 'hasName'].includes(method) ? 'EMFILE' : undefined);
    clock.advance(1000);
    await settled();
    await log.append('x\n').durable();
    expect(states).toEqual([]);
    await log.close();
  });
});
