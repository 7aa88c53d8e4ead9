import { jest } from '@jest/globals';
import { readPeriods } from './fleet/history-records.js';
import { CAUSES, MixedFleet } from './missing-key.fixture.js';
import { HOUR } from './workflow/workflow.fixture.js';
import { turns, until } from './worker-pool/pool.fixture.js';

const MINUTE = 60_000;
const handle = (): string => 'secret';

describe.each(CAUSES)('a process with %s', (cause) => {
  let fleet: MixedFleet;

  beforeEach(() => {
    fleet = new MixedFleet(cause);
  });
  afterEach(() => fleet.close());

  it('runs the stored schedules that it can read, warns once of the others, and finishes untilEmpty', async () => {
    const keyed = await fleet.keyed();
    const blind = await fleet.blind({ handlers: { own: handle, other: handle } });
    await keyed.schedules.put('other', { type: 'other', everyMs: 5000 });
    await blind.schedules.put('own', { type: 'own', everyMs: 5000 });
    await fleet.pass(16_000);
    await Promise.all([blind.untilEmpty(), fleet.pass(1000, 100)]);
    expect((await keyed.list()).jobs.map(({ type }) => type)).toEqual(['own', 'own', 'own']);
    expect(fleet.warnings.filter((line) => line.includes('encryptionKeys'))).toEqual([
      expect.stringContaining("'other' does not run here"),
    ]);
    expect((await keyed.schedules.list()).map(({ name }) => name)).toEqual(['other', 'own']);
  });

  it('continues a declared schedule whose last job it cannot read', async () => {
    const keyed = await fleet.keyed();
    const handlers = { report: { handle, schedules: { often: { everyMs: 4000, payload: 'secret' } } } };
    const first = await fleet.keyed({ handlers });
    await until(async () => (await keyed.list()).jobs.length > 0, 'the first job');
    await first.close();
    const [planned] = (await keyed.list()).jobs;
    await fleet.blind({ handlers });
    await turns(10);
    await fleet.pass(13_000);
    expect((await keyed.list({ state: 'done' })).jobs.length).toBeGreaterThan(0);
    expect(await keyed.get(planned!.id)).toMatchObject({ payload: 'secret', attempts: 0 });
    expect(fleet.warnings.filter((line) => line.includes('encryptionKeys') && !line.includes('is released'))).toEqual([]);
  });

  it('does not withdraw the job of a worker whose heartbeat it cannot read', async () => {
    const version = (everyMs: number) => ({ handlers: { report: { handle, schedules: { regular: { everyMs } } } } });
    await fleet.blind(version(5 * HOUR));
    await turns(10);
    await fleet.keyed(version(7 * HOUR));
    await turns(10);
    fleet.warnings.length = 0;
    await fleet.pass(3 * MINUTE, 5000);
    expect(fleet.warnings.filter((line) => line.includes('withdrew'))).toEqual([]);
  });

  it('does not keep the figures of another process out of the history', async () => {
    const blind = await fleet.blind({ handlers: { own: handle } });
    await fleet.pass(10_000, 5000);
    const keyed = await fleet.keyed({ handlers: { other: handle } });
    for (const [queue, type] of [
      [blind, 'own'],
      [keyed, 'other'],
    ] as const)
      await fleet.reaches((await queue.enqueue({ type })).id, { state: 'done' });
    await fleet.pass(6 * MINUTE, 10_000);
    const periods = await readPeriods(keyed.internals.storage, 'week');
    const done = [...periods.values()].flatMap(({ value }) => value.rows).filter((row) => row.done > 0);
    expect(done.map(({ type }) => type).sort()).toEqual(['other', 'own']);
  });

  it('does not answer a notice that it cannot read', async () => {
    const keyed = await fleet.keyed();
    const blind = await fleet.blind();
    Object.assign(fleet.storage, { capabilities: { ...fleet.storage.capabilities, shared: true } });
    const { id } = await blind.enqueue({ type: 'job' });
    const waiting = blind.result(id).catch(() => undefined);
    await fleet.pass(1000, 100);
    const broadcast = jest.spyOn(fleet.storage, 'broadcast');
    await keyed.internals.storage.broadcast('jobs-finished', 'worker notice');
    await turns(10);
    expect(broadcast.mock.calls.map(([channel]) => channel)).toEqual(['jobs-finished']);
    await blind.close();
    await waiting;
  });
});
