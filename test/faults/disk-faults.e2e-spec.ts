import { expect, it, jest } from '@jest/globals';
import {
  C_COMPILER,
  cutPower,
  describeWith,
  DiskShim,
  eventually,
  Ledger,
  LedgerClient,
  listAll,
  recount,
  seeded,
  SeenJobs,
  ServiceFixture,
  statsOf,
  Traffic,
  type Outcome,
  violations,
} from '../harness/index.js';
import { Probe } from '../harness/probe.js';

// These tests put a service under load on a slow or failing disk.
jest.setTimeout(300_000);

const MIB = 1024 * 1024;
/** How much data may wait for the disk before new jobs are rejected. */
const WAITING_LIMIT_MIB = 64;
const RESIDENT_LIMIT_MIB = 512;
/** How much data the write in progress has taken from the write queue. */
const IN_FLIGHT_MIB = 2;
const orchd = new ServiceFixture();

/** Restarts on the data directory without the shim, and checks the jobs against the ledger. */
async function expectSound(dataDir: string, ledger: Ledger, seen: SeenJobs): Promise<void> {
  const service = await orchd.start({ dataDir });
  expect(violations(await recount(service), ledger, seen)).toEqual([]);
}

/** Nearly as large as a request may be. */
function bigJob(): Record<string, unknown> {
  return { type: 'big', payload: 'x'.repeat(MIB - 1024) };
}

describeWith([C_COMPILER], 'a sync that fails once, with 64 clients waiting', () => {
  it('stops the service with exit code 74, keeps every job that was acknowledged or shown, and stores no rejected job', async () => {
    await seeded(async (random) => {
      const [dataDir, ledger, seen] = [orchd.folder(), new Ledger('eio'), new SeenJobs()];
      const shim = new DiskShim(orchd.folder());
      shim.slow({ syncMs: 5 });
      const service = await orchd.start({ dataDir, env: shim.env(dataDir, { journal: true }) });
      const traffic = new Traffic(service, ledger, seen, random);
      await ledger.answered(random.between(200, 800), service.exited);
      shim.failOneSync();
      expect(await service.exited).toEqual({ code: 74, signal: null });
      await traffic.stop();
      expect(traffic.client.surprises).toEqual([]);
      expect(ledger.with('unknown').length).toBeGreaterThan(0);
      // Only data that the failed sync did not persist may be lost.
      cutPower(dataDir, shim.journal(), random);
      await expectSound(dataDir, ledger, seen);
    });
  });
});

describeWith([C_COMPILER], 'a stalled disk', () => {
  it('limits pending writes, makes reads report the slow disk, does not block probes or metrics, and then recovers', async () => {
    const [dataDir, ledger, seen] = [orchd.folder(), new Ledger('slow'), new SeenJobs()];
    const shim = new DiskShim(orchd.folder());
    const service = await orchd.start({ dataDir, env: shim.env(dataDir), flags: ['--role', 'api'] });
    const client = new LedgerClient(service.port, ledger, seen);
    const [first] = (await client.submit(bigJob())).submissions;
    const probes = [new Probe(service.port, '/readyz'), new Probe(service.port, '/healthz')];

    shim.slow({ syncMs: 600_000 });
    const waiting: Promise<Outcome>[] = [];
    while (ledger.with('refused').length === 0 && waiting.length < 2 * WAITING_LIMIT_MIB) {
      waiting.push(client.submit(bigJob()), client.submit(bigJob()));
      await statsOf(service);
    }
    expect(ledger.with('refused').length).toBeGreaterThan(0);
    expect(await service.call('GET', `/jobs/${first!.id}`)).toMatchObject({ status: 503, body: { code: 'storage_slow' } });
    expect(await statsOf(service)).toMatchObject({ jobs: 1, storage: { writable: true } });
    expect(ledger.with('sent').length).toBeLessThanOrEqual(WAITING_LIMIT_MIB + IN_FLIGHT_MIB);
    await Promise.all(probes.map((probe) => probe.answers()));

    shim.slow({});
    const refusals = (await Promise.all(waiting)).map(({ answer }) => answer!).filter(({ status }) => status !== 201);
    for (const refusal of refusals) {
      expect(refusal).toMatchObject({ status: 503, headers: { 'retry-after': '1' }, body: { code: 'storage_busy' } });
    }
    for (const probe of probes) {
      await probe.stop();
      expect(new Set(probe.statuses)).toEqual(new Set([200]));
    }
    expect(ledger.with('sent', 'unknown')).toEqual([]);
    expect(service.peakMib).toBeLessThan(RESIDENT_LIMIT_MIB);
    const jobs = await listAll(service);
    expect(violations({ jobs, stats: await statsOf(service) }, ledger, seen)).toEqual([]);
  });
});

describeWith([C_COMPILER], 'SIGTERM with a slow disk under load', () => {
  it('exits with code 0 and every acknowledged job on disk, so a power cut afterwards loses nothing', async () => {
    await seeded(async (random) => {
      const [dataDir, ledger, seen] = [orchd.folder(), new Ledger('stop'), new SeenJobs()];
      const shim = new DiskShim(orchd.folder());
      shim.slow({ syncMs: 300 });
      const service = await orchd.start({ dataDir, env: shim.env(dataDir, { journal: true }) });
      const traffic = new Traffic(service, ledger, seen, random);
      await ledger.answered(random.between(100, 300), service.exited);
      expect(await service.stop()).toEqual({ code: 0, signal: null });
      await traffic.stop();
      cutPower(dataDir, shim.journal(), random);
      await expectSound(dataDir, ledger, seen);
    });
  });
});

describeWith([C_COMPILER], 'a disk that has stopped responding', () => {
  async function stuckService(graceMs: string) {
    const dataDir = orchd.folder();
    const shim = new DiskShim(orchd.folder());
    const service = await orchd.start({ dataDir, env: shim.env(dataDir), flags: ['--shutdown-grace-ms', graceMs] });
    shim.slow({ syncMs: 600_000 });
    const waiting = service.post('/jobs', { work_ms: 1 }).catch(() => null);
    await eventually('the job waits for the disk', async () => (await service.call('GET', '/jobs/none')).status === 503);
    return { service, waiting };
  }

  it('does not block shutdown: the process is killed, because Node would wait for the disk', async () => {
    const { service, waiting } = await stuckService('0');
    expect(await service.stop()).toEqual({ code: null, signal: 'SIGKILL' });
    expect(service.stderr).toContain('is not responding');
    expect((await waiting)?.status ?? 503).toBe(503);
  });

  it('does not block shutdown after a second signal, however long the grace period is', async () => {
    const { service, waiting } = await stuckService('600000');
    service.signal('SIGTERM');
    await service.logged(({ msg }) => msg.includes('shutting down'));
    expect(await service.stop()).toEqual({ code: null, signal: 'SIGKILL' });
    await waiting;
  });

  it('does not block the shutdown of a service that is still starting', async () => {
    const dataDir = orchd.folder();
    const shim = new DiskShim(orchd.folder());
    shim.slow({ syncMs: 600_000 });
    const service = await orchd.launch({ dataDir, env: shim.env(dataDir), flags: ['--shutdown-grace-ms', '0'] }).listening();
    expect(await service.stop()).toEqual({ code: null, signal: 'SIGKILL' });
  });
});
