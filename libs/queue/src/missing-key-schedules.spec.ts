import { MixedFleet, NAMES_THE_SETTING } from './missing-key.fixture.js';
import type { Queue } from './standalone/create-queue.js';
import { until } from './worker-pool/pool.fixture.js';

const REQUEST = { type: 'bill', everyMs: 5000 };
let fleet: MixedFleet;
let keyed: Queue;
let blind: Queue;

beforeEach(async () => {
  fleet = new MixedFleet('a missing key');
  keyed = await fleet.keyed();
  blind = await fleet.blind();
});
afterEach(() => fleet.close());

async function startWorker(): Promise<Queue> {
  const worker = await fleet.keyed({ handlers: { bill: () => null } });
  await until(async () => (await worker.fleet.processes()).length > 0, 'a heartbeat');
  return worker;
}

it.each(['pause', 'resume'] as const)('encrypts a schedule again on a repeated %s, and changes nothing else', async (method) => {
  await blind.schedules.put('plan', REQUEST);
  const before = await blind.schedules[method]('plan');
  expect(await keyed.schedules[method]('plan')).toEqual(before);
  expect((await fleet.storage.schedules())[0]!.text).toContain(keyed.internals.storage.capabilities.encryptionKeyIds![0]);
  const stored = await fleet.storage.schedules();
  await keyed.schedules[method]('plan');
  expect(await fleet.storage.schedules()).toEqual(stored);
});

it.each(['pause', 'delete'] as const)('rejects %s as not found, unless a worker with the key will run the schedule', async (method) => {
  await keyed.schedules.put('plan', REQUEST);
  await expect(blind.schedules[method]('plan')).rejects.toMatchObject({
    code: 'not_found',
    message: expect.stringContaining('needs the key'),
  });
  await startWorker();
  await expect(blind.schedules[method]('plan')).rejects.toMatchObject(NAMES_THE_SETTING);
  expect(await blind.schedules.get('plan')).toBeNull();
  await keyed.schedules.pause('plan');
  await expect(blind.schedules[method]('plan')).rejects.toMatchObject({ code: 'not_found' });
});

it('reports a damaged schedule as not found', async () => {
  await fleet.close();
  fleet = new MixedFleet('damaged values');
  await (await startWorker()).schedules.put('plan', REQUEST);
  await expect((await fleet.blind()).schedules.delete('plan')).rejects.toMatchObject({ code: 'not_found' });
});

it('warns when put restarts a stopped schedule that it cannot read', async () => {
  for (const name of ['active', 'stopped']) await keyed.schedules.put(name, REQUEST);
  await keyed.schedules.pause('stopped');
  for (const name of ['active', 'stopped', 'stopped']) expect(await blind.schedules.put(name, REQUEST)).toMatchObject({ paused: false });
  expect(fleet.warnings.filter((line) => line.includes('runs again'))).toEqual([expect.stringContaining("'stopped'")]);
});
