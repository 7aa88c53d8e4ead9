import { setImmediate } from 'node:timers/promises';
import { OrchdError } from '../contract/index.js';
import { ManualClock } from '../testing/manual-clock.js';
import { MAX_WAITING_CALLS, OutageGate } from './outage-gate.js';

const WAIT_MS = 15_000;
const REFUSED = new OrchdError('storage_unavailable', 'connect ECONNREFUSED');

describe('OutageGate', () => {
  let clock: ManualClock;
  let gate: OutageGate;
  let isUp: boolean;
  let resumes: number;
  let executed: string[];

  function open(waitMs: number): void {
    clock = new ManualClock();
    gate = new OutageGate({ clock, waitMs, probe: () => reach().catch(() => undefined), onResume: () => resumes++ });
    gate.open();
  }

  beforeEach(() => {
    [isUp, resumes, executed] = [true, 0, []];
    open(WAIT_MS);
  });

  afterEach(() => gate.close());

  async function reach(): Promise<void> {
    if (!isUp) fail();
  }

  function fail(): never {
    gate.lost(REFUSED);
    throw REFUSED;
  }

  /** Returns a call that is executed when it reaches the server, and that responds when `response` resolves. */
  function write(name: string, response?: Promise<void>): () => Promise<void> {
    return async () => {
      await reach();
      executed.push(name);
      await response;
    };
  }

  function watch(call: Promise<unknown>): { outcome: string } {
    const state = { outcome: 'pending' };
    call.then(
      () => (state.outcome = 'resolved'),
      ({ code }: OrchdError) => (state.outcome = code),
    );
    return state;
  }

  async function pass(ms: number): Promise<void> {
    await setImmediate();
    for (let passed = 0; passed < ms; passed += 250) {
      clock.advance(250);
      await setImmediate();
    }
  }

  function goDown(): void {
    isUp = false;
    gate.lost(REFUSED);
  }

  async function recover(): Promise<void> {
    isUp = true;
    await pass(1000);
  }

  it('sends only those of several calls again that an outage has kept from the server', async () => {
    const conflict = new OrchdError('conflict', 'it has changed');
    let hasFailed = false;
    const outcomes = gate.eachInOrder(['a', 'b', 'c', 'd'], async (name) => {
      if (name === 'b') throw conflict;
      if (name === 'c' && !hasFailed) [isUp, hasFailed] = [false, true];
      await write(name)();
      return name;
    });
    await pass(1000);
    expect(executed).toEqual(['a']);
    await recover();
    expect(await outcomes).toEqual(['a', conflict, 'c', 'd']);
    expect(executed).toEqual(['a', 'c', 'd']);
  });

  it('keeps the outcomes of the calls that have succeeded if an outage outlasts the others', async () => {
    const outcomes = gate.eachInOrder(['a', 'b'], (name) => {
      isUp = name === 'a';
      return write(name)();
    });
    await pass(WAIT_MS + 1000);
    expect(await outcomes).toEqual([undefined, expect.objectContaining({ code: 'storage_unavailable' })]);
    expect(executed).toEqual(['a']);
  });

  describe('with resends', () => {
    /** Returns a call whose sends fail with these errors, each of which breaks the connection. */
    const failing =
      (...errors: Error[]) =>
      async (): Promise<void> => {
        await write('resent')();
        const error = errors.shift();
        if (error === undefined) return;
        gate.lost(error);
        throw error;
      };
    const doubt = new OrchdError('outcome_unknown', 'the first reply was lost');

    it('keeps the call ahead of later ones', async () => {
      const first = watch(gate.inOrder(failing(doubt), null, 1));
      await setImmediate();
      watch(gate.inOrder(write('later')));
      await pass(1000);
      expect([first.outcome, executed]).toEqual(['resolved', ['resent', 'resent', 'later']]);
    });

    it.each(['storage_full', 'conflict', 'outcome_unknown'] as const)('reports the first doubt instead of a later %s', async (code) => {
      const later = new OrchdError(code, 'later');
      await Promise.all([expect(gate.inOrder(failing(doubt, later, later), null, 2)).rejects.toBe(doubt), pass(1000)]);
    });

    it.each([
      ['the wait expires', () => pass(WAIT_MS + 1000)],
      ['the gate closes', () => gate.close()],
    ])('reports the doubt if %s', async (_, stopWaiting) => {
      const call = watch(gate.inOrder(failing(doubt), null, 2));
      isUp = false;
      await pass(1000);
      expect(call.outcome).toBe('pending');
      await stopWaiting();
      await setImmediate();
      expect(call.outcome).toBe('outcome_unknown');
    });

    it('reports a conflict in an outage at once, and does not resend the call', async () => {
      const call = watch(gate.inOrder(failing(new OrchdError('conflict', 'the id is in use')), null, 2));
      await setImmediate();
      expect(call.outcome).toBe('conflict');
      await pass(1000);
      expect(executed).toEqual(['resent']);
    });

    it('does not resend after a failure outside an outage', async () => {
      await expect(gate.inOrder(() => write('once')().then(() => Promise.reject(doubt)), null, 2)).rejects.toBe(doubt);
      expect(executed).toEqual(['once']);
    });
  });

  it('reports when the latest outage started and ended, and counts a loss right after it as a part of it', async () => {
    expect(gate.health).toEqual({});
    gate.lost(REFUSED);
    clock.advance(40_000);
    expect(gate.health.lastOutage).toEqual({ startedAgoMs: 40_000, endedAgoMs: 0 });
    await setImmediate();
    clock.advance(1000);
    gate.lost(REFUSED);
    await gate.probe();
    clock.advance(15_000);
    expect(gate.health.lastOutage).toEqual({ startedAgoMs: 56_000, endedAgoMs: 15_000 });
    gate.lost(REFUSED);
    expect(gate.health.lastOutage).toEqual({ startedAgoMs: 0, endedAgoMs: 0 });
  });

  it('bounds the wait by the age of the outage, never sends a rejected call, and waits again in the next outage', async () => {
    isUp = false;
    const early = watch(gate.inOrder(write('early')));
    await pass(WAIT_MS - 500);
    const late = watch(gate.urgently(write('late')));
    await pass(250);
    expect([early.outcome, late.outcome]).toEqual(['pending', 'pending']);
    await pass(250);
    expect([early.outcome, late.outcome]).toEqual(['storage_unavailable', 'storage_unavailable']);
    await expect(gate.inOrder(write('after'))).rejects.toBe(REFUSED);
    await recover();
    isUp = false;
    const next = watch(gate.inOrder(write('next')));
    await pass(WAIT_MS - 2000);
    await recover();
    expect([next.outcome, executed]).toEqual(['resolved', ['next']]);
  });

  it('does not wait if the limit is 0', async () => {
    open(0);
    goDown();
    await expect(gate.inOrder(write('call'))).rejects.toBe(REFUSED);
  });

  it('never repeats a call whose outcome is unknown', async () => {
    const unanswered = async (): Promise<void> => {
      goDown();
      throw new OrchdError('outcome_unknown', 'no reply');
    };
    await expect(gate.inOrder(unanswered)).rejects.toMatchObject({ code: 'outcome_unknown' });
  });

  it('bounds the number of waiting calls, and rejects them when it is closed', async () => {
    goDown();
    const calls = Array.from({ length: MAX_WAITING_CALLS }, () => watch(gate.inOrder(write('waiting'))));
    await expect(gate.inOrder(write('surplus'))).rejects.toMatchObject({ code: 'storage_busy' });
    await gate.close();
    await recover();
    expect(new Set(calls.map(({ outcome }) => outcome))).toEqual(new Set(['storage_unavailable']));
    expect([executed, clock.pendingTimers]).toEqual([[], 0]);
  });

  it('does not bound the calls of a burst until the server has really failed', async () => {
    goDown();
    await recover();
    const [batch, names] = [{}, Array.from({ length: MAX_WAITING_CALLS + 1 }, (_, i) => String(i))];
    gate.suspect(REFUSED);
    const calls = names.map((name) => watch(gate.inOrder(write(name), batch)));
    goDown();
    await expect(gate.inOrder(write('surplus'))).rejects.toMatchObject({ code: 'storage_busy' });
    await recover();
    expect(new Set(calls.map(({ outcome }) => outcome))).toEqual(new Set(['resolved']));
    expect(executed).toEqual(names);
  });

  it('replays one batch at a time, with new calls last and lease holders first', async () => {
    const [batch, slow] = [{}, Promise.withResolvers<void>()];
    goDown();
    void gate.inOrder(write('first', slow.promise), batch);
    void gate.inOrder(write('same batch'), batch);
    void gate.inOrder(write('alone'));
    void gate.urgently(write('ack'));
    await recover();
    void gate.inOrder(write('new'), batch);
    await gate.urgently(write('new ack'));
    expect(executed).toEqual(['ack', 'first', 'same batch', 'new ack']);
    slow.resolve();
    await gate.close();
    await setImmediate();
    expect(executed.slice(4)).toEqual(['alone', 'new']);
  });

  it('keeps the place of a call that only fails after the server is back', async () => {
    const connecting = Promise.withResolvers<void>();
    let tries = 0;
    void gate.inOrder(() => (tries++ === 0 ? connecting.promise.then(() => Promise.reject(REFUSED)) : write('older')()));
    goDown();
    const newer = gate.inOrder(write('newer'));
    await recover();
    connecting.resolve();
    await newer;
    expect(executed).toEqual(['older', 'newer']);
  });

  it('finishes a replay although calls arrive faster than it sends them', async () => {
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    goDown();
    void gate.inOrder(write('waited', first.promise));
    await recover();
    for (const name of ['a', 'b']) void gate.inOrder(write(name, second.promise));
    first.resolve();
    await setImmediate();
    expect(executed).toEqual(['waited', 'a', 'b']);
  });

  it.each(['inOrder', 'urgently'] as const)('gives up on a call that keeps failing although the probes succeed (%s)', async (method) => {
    const call = watch(gate[method](() => setImmediate().then(fail)));
    await pass(WAIT_MS + 2000);
    expect(call.outcome).toBe('storage_unavailable');
  });

  it('reports a suspension before the next call, and does not count it as part of an outage', async () => {
    goDown();
    const before = watch(gate.inOrder(write('before')));
    clock.jumpWall(10 * WAIT_MS);
    const after = watch(gate.inOrder(write('after')));
    expect(resumes).toBe(1);
    await recover();
    expect([before.outcome, after.outcome, resumes]).toEqual(['resolved', 'resolved', 1]);
  });
});
