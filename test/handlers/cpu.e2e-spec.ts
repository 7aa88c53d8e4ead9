import { beforeAll, describe, expect, it } from '@jest/globals';
import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { eventually, ServiceFixture, statsOf, type ServiceProcess, type JobView } from '../harness/index.js';
import { JobClient } from '../harness/job-client.js';

const WORKERS = 16;
/** Generous, because other tests share the cores. A thread that sent heartbeats only between jobs would still exceed it. */
const PATIENT = ['--hb-timeout-ms', '1000'];
/** Takes many minutes. */
const ENDLESS = { type: 'cpu', payload: { rounds: 1_000_000_000 } };

/** Most tests share one service and check only their own jobs. */
const shared = new ServiceFixture('file');
const orchd = new ServiceFixture();
let service: ServiceProcess;
let jobs: JobClient;

beforeAll(async () => {
  service = await shared.start({ flags: ['--workers', String(WORKERS), ...PATIENT] });
  jobs = new JobClient(service);
});

/** An independent implementation of the hash chain. */
function chainOf(seed: string, rounds: number): string {
  let digest = createHash('sha256').update(seed, 'utf8').digest();
  for (let i = 1; i < rounds; i++) digest = createHash('sha256').update(digest).digest();
  return digest.toString('hex');
}

/** Linux only. */
function threadsOf({ pid }: ServiceProcess): number {
  return readdirSync(`/proc/${pid}/task`).length;
}

describe('A cpu job', () => {
  it('returns the last digest of its chain', async () => {
    const id = await jobs.accepted({ type: 'cpu', payload: { rounds: 50_000, seed: 'h\u00e9llo' } });
    expect(await jobs.reached(id, 'done')).toMatchObject({ starts: 1, result: chainOf('h\u00e9llo', 50_000) });
    const unseeded = await jobs.accepted({ type: 'cpu', payload: { rounds: 1 } });
    expect(await jobs.reached(unseeded, 'done')).toMatchObject({ result: chainOf('', 1) });
  });

  it.each<[string, unknown]>([
    ['payload', undefined],
    ['payload', null],
    ['payload', [1]],
    ['payload.rounds', {}],
    ['payload.rounds', { rounds: 0 }],
    ['payload.rounds', { rounds: 1.5 }],
    ['payload.rounds', { rounds: '5' }],
    ['payload.rounds', { rounds: 1_000_000_001 }],
    ['payload.seed', { rounds: 1, seed: 7 }],
    ['payload.seed', { rounds: 1, seed: 'x'.repeat(1025) }],
    ['payload.other', { rounds: 1, other: 1 }],
  ])('reports the field %s as invalid in the payload %j', async (field, payload) => {
    const { status, body } = await service.post<{ fields: object }>('/jobs', { type: 'cpu', payload });
    expect({ status, fields: Object.keys(body.fields) }).toEqual({ status: 400, fields: [field] });
  });

  it('is never considered hung and does not block requests, even with more workers than cores', async () => {
    const before = await statsOf(service);
    const job = { type: 'cpu', payload: { rounds: 500_000 } };
    const { body } = await service.post<{ ids: string[] }>('/jobs/batch', { jobs: Array.from({ length: 2 * WORKERS }, () => job) });
    await eventually('the jobs to end', async () => {
      expect((await service.call('GET', '/healthz')).status).toBe(200);
      return (await statsOf(service)).done - before.done === body.ids.length;
    });
    const after = await statsOf(service);
    expect([after.requeued, after.workers.replaced, after.workers.zombies]).toEqual([before.requeued, before.workers.replaced, 0]);
  });

  it('stops inside its loop when it is cancelled, and its worker is not replaced', async () => {
    const { workers } = await statsOf(service);
    const id = await jobs.accepted(ENDLESS);
    await jobs.reached(id, 'active');
    await eventually('its progress', async () => ((await jobs.get(id)).progress?.percent ?? 0) > 0);
    expect((await service.post(`/jobs/${id}/cancel`)).status).toBe(202);
    await jobs.reached(id, 'cancelled');
    expect((await statsOf(service)).workers.replaced).toBe(workers.replaced);
  });

  it('gets its own core: further cpu jobs wait, while jobs of other types keep running', async () => {
    const cores = availableParallelism();
    const ids = await Promise.all(Array.from({ length: cores + 2 }, () => jobs.accepted(ENDLESS)));
    const begun = async () => (await Promise.all(ids.map((id) => jobs.get(id)))).filter(({ progress }) => progress !== null);
    const first = await eventually('one on each core', async () => (await begun()).length >= cores && begun());
    // If another job were running, it would have reported progress by the time one of these reports again.
    const { id, progress } = first[0]!;
    await eventually('news of one', async () => (await jobs.get(id)).progress!.note !== progress!.note);
    expect(await begun()).toHaveLength(cores);
    expect(await jobs.get(id)).toMatchObject({ state: 'active', running_since: expect.any(Number) });
    await jobs.reached(await jobs.accepted({ work_ms: 1 }), 'done');
    for (const id of ids) await service.post(`/jobs/${id}/cancel`);
    for (const id of ids) await jobs.reached(id, 'cancelled');
  });

  it('stops at its timeout', async () => {
    const id = await jobs.accepted({ ...ENDLESS, timeout_ms: 200, max_attempts: 1 });
    expect(await jobs.reached(id, 'dead')).toMatchObject({ attempts: 1, error: { code: 'timeout' } });
    await eventually('its thread to be gone', async () => (await statsOf(service)).workers.zombies === 0);
  });

  it('reports progress, which survives a kill -9', async () => {
    const dataDir = orchd.folder();
    const first = await orchd.start({ dataDir });
    const id = await new JobClient(first).accepted(ENDLESS);
    // A list shows the stored progress, whereas a single job shows the latest report.
    const seen = await eventually(
      'its stored progress',
      async () => (await first.call<{ jobs: JobView[] }>('GET', '/jobs')).body.jobs[0]!.progress,
    );
    await first.kill();
    const after = new JobClient(await orchd.start({ dataDir, flags: ['--role', 'api'] }));
    const job = await after.get(id);
    expect(job).toMatchObject({ state: 'ready', requeues: 1 });
    expect(job.progress!.percent).toBeGreaterThanOrEqual(seen.percent);
    expect(job.progress!.note).toMatch(/^[0-9]+ of 1000000000 rounds$/);
  });

  it('is released when the service stops while it runs, and the service stops in time', async () => {
    const dataDir = orchd.folder();
    const first = await orchd.start({ dataDir, flags: ['--shutdown-grace-ms', '100'] });
    const ids = await Promise.all([1, 2, 3, 4].map(() => new JobClient(first).accepted(ENDLESS)));
    await new JobClient(first).reached(ids[0]!, 'active');
    expect(await first.stop()).toMatchObject({ code: 0 });
    const after = new JobClient(await orchd.start({ dataDir, flags: ['--role', 'api'] }));
    for (const id of ids) expect(await after.get(id)).toMatchObject({ state: 'ready', attempts: 0, requeues: 0 });
  });

  it('leaks no threads when it is terminated repeatedly', async () => {
    await jobs.reached(await jobs.accepted({ type: 'cpu', payload: { rounds: 1 } }), 'done');
    const before = threadsOf(service);
    const ids = await Promise.all(Array.from({ length: 20 }, () => jobs.accepted({ ...ENDLESS, timeout_ms: 30, max_attempts: 1 })));
    for (const id of ids) await jobs.reached(id, 'dead');
    await eventually('the threads to be gone', async () => threadsOf(service) <= before && (await statsOf(service)).workers.zombies === 0);
  });
});

describe('A worker-only process', () => {
  it('serves its probes and metrics, and accepts no new jobs', async () => {
    const worker = await orchd.start({ storage: 'memory', flags: ['--role', 'worker'] });
    for (const path of ['/healthz', '/readyz', '/stats']) expect((await worker.call('GET', path)).status).toBe(200);
    expect(await statsOf(worker)).toMatchObject({ workers: { configured: 16, healthy: 16 } });
    for (const path of ['/jobs', '/jobs/batch']) {
      expect(await worker.post(path, { work_ms: 1 })).toMatchObject({ status: 404, body: { code: 'not_found' } });
    }
  });
});
