import { expect, it } from '@jest/globals';
import { container, CONTAINERS } from '../harness/container.js';
import {
  C_COMPILER,
  describeWith,
  DiskShim,
  eventually,
  JobClient,
  Ledger,
  LedgerClient,
  recount,
  seeded,
  SeenJobs,
  ServiceFixture,
  statsOf,
  Traffic,
  violations,
} from '../harness/index.js';

const orchd = new ServiceFixture();
const API = ['--share-data-dir', '--role', 'api'];
const WORKER = ['--share-data-dir', '--health-check', 'off', '--shutdown-grace-ms', '0'];
const ENDLESS = { work_ms: 3_600_000 };

/** A module that kills its process when the replay opens the first segment. */
const DIE_IN_REPLAY = `
import fs from 'node:fs';
const { open } = fs;
fs.open = (path, ...rest) => (/wal-[0-9]+[.]log$/.test(path) ? process.kill(process.pid, 'SIGKILL') : open(path, ...rest));`;

it('keeps the job of a surviving process when the next owner is killed during its replay', async () => {
  const place = { storage: 'wal', dataDir: orchd.folder() };
  const owner = await orchd.start({ ...place, flags: API });
  const nodeFlags = ['--import', `data:text/javascript,${encodeURIComponent(DIE_IN_REPLAY)}`];
  const flags = [...WORKER, '--workers', '1'];
  const [next, survivor] = await Promise.all([orchd.start({ ...place, flags, nodeFlags }), orchd.start({ ...place, flags })]);
  const before = new JobClient(owner);
  const ids = [await before.accepted(ENDLESS), await before.accepted(ENDLESS)];
  for (const id of ids) await before.reached(id, 'active');

  // The survivor is frozen so that the other process gets the lock first.
  await survivor.freeze();
  await owner.kill();
  expect(await next.exited).toEqual({ code: null, signal: 'SIGKILL' });
  survivor.signal('SIGCONT');

  const after = new JobClient(survivor);
  await eventually('the requeue', async () => (await statsOf(survivor)).ready === 1);
  const jobs = await Promise.all(ids.map((id) => after.get(id)));
  expect(jobs.map(({ state, requeues }) => `${state} ${requeues}`).sort()).toEqual(['active 0', 'ready 1']);
});

it.each([
  ['shares the directory', ['--share-data-dir']],
  ['does not share it', []],
])('loses nothing when all processes are killed at once, and the next one %s', async (_how, flags) => {
  await seeded(async (random) => {
    const place = { storage: 'wal', dataDir: orchd.folder() };
    const [ledger, seen] = [new Ledger('all'), new SeenJobs()];
    const owner = await orchd.start({ ...place, flags: API });
    const client = await orchd.start({ ...place, flags: WORKER });
    const running = (await new LedgerClient(client.port, ledger, seen).submit(ENDLESS)).submissions[0]!.id!;
    await new JobClient(client).reached(running, 'active');
    const traffic = new Traffic(client, ledger, seen, random);
    await ledger.answered(random.between(100, 300), client.exited);
    // A frozen owner cannot requeue the client's jobs between the two kills.
    await owner.freeze();
    await Promise.all([owner.kill(), client.kill()]);
    await traffic.stop();
    expect(traffic.client.surprises).toEqual([]);

    const next = await orchd.start({ ...place, flags });
    await eventually('the requeue', async () => (await new JobClient(next).get(running)).requeues === 1);
    await next.post(`/jobs/${running}/cancel`);
    expect(violations(await recount(next), ledger, seen)).toEqual([]);
  });
});

describeWith(CONTAINERS, 'two containers that share a volume', () => {
  it('requeue the job of a killed owner and keep that of the survivor, although both processes have pid 1', async () => {
    const dataDir = orchd.folder();
    const start = (mountedAt = orchd.folder()) =>
      orchd.start({ storage: 'wal', dataDir: mountedAt, wrapper: container(dataDir, mountedAt), flags: [...WORKER, '--workers', '1'] });
    const [owner, survivor] = [await start(), await start()];
    const jobs = new JobClient(survivor);
    const ids = [await jobs.accepted(ENDLESS), await jobs.accepted(ENDLESS)];
    for (const id of ids) await jobs.reached(id, 'active');

    await owner.kill();
    await eventually('the requeue', async () => (await statsOf(survivor)).ready === 1);
    const after = await Promise.all(ids.map((id) => jobs.get(id)));
    expect(after.map(({ state, requeues }) => `${state} ${requeues}`).sort()).toEqual(['active 0', 'ready 1']);
  });
});

describeWith([C_COMPILER], 'an owner whose disk fails a sync', () => {
  it('exits with code 74, and a client takes over with its running job', async () => {
    const place = { storage: 'wal', dataDir: orchd.folder() };
    const shim = new DiskShim(orchd.folder());
    const owner = await orchd.start({ ...place, flags: API, env: shim.env(place.dataDir) });
    const client = await orchd.start({ ...place, flags: WORKER });
    const jobs = new JobClient(client);
    const running = await jobs.accepted(ENDLESS);
    await jobs.reached(running, 'active');

    shim.failOneSync();
    const { status, body } = await client.post<{ code: string }>('/jobs', { id: 'in-flight', work_ms: 0 });
    expect(await owner.exited).toEqual({ code: 74, signal: null });
    await jobs.reached(await jobs.accepted({ work_ms: 0 }), 'done');
    expect(await jobs.get(running)).toMatchObject({ state: 'active', requeues: 0 });
    // The failing sync belongs either to that request or to an earlier write, so the response only has to be truthful.
    const isStored = (await client.call('GET', '/jobs/in-flight')).status === 200;
    expect(['outcome_unknown', isStored ? 'accepted' : 'storage_unavailable']).toContain(status === 201 ? 'accepted' : body.code);
  });
});
