import type { ClaimRequest, JobRecord, NewJob, StorageAdapter } from '../contract/index.js';
import { chapters } from './chapters/index.js';
import { describeChapters } from './describe-storage-adapter.js';
import type { StorageFixture, StorageFixtureFactory } from './storage-fixture.js';

/** Larger batches stay small, because their cases are about counts. */
const MAX_PADDED_JOBS = 12;
/** The kit lists all jobs after each case, and that page must fit into one string. */
const MAX_PADDING = 100_000_000;
/** The cases about waits and rates measure real time, which large payloads would use up. */
const SUBJECTS = /^(claim$|a claim|groups|cancel|promote|redrive)/;

/** Runs the kit's cases about order, limits and cancellation with payloads that are large enough to cut the storage's replies. */
export function describePadded(kit: StorageFixtureFactory, bytes: number, subjects = SUBJECTS): void {
  const padding = ' '.repeat(bytes);
  let claims = 0;

  /** Removes the padding from a job, or from the jobs in a list or a page. */
  function strip(value: unknown): unknown {
    if (Array.isArray(value)) return value.map(strip);
    const { payload, jobs } = (value ?? {}) as { payload?: string; jobs?: unknown };
    if (Array.isArray(jobs)) return { ...(value as object), jobs: strip(jobs) };
    return payload !== undefined && payload.length >= bytes ? { ...(value as object), payload: payload.slice(0, -bytes) } : value;
  }

  /** The cases expect full claims, so a claim continues for as long as its replies may have been cut. */
  async function claim(adapter: StorageAdapter, request: ClaimRequest): Promise<JobRecord[]> {
    const jobs = await adapter.claim({ holder: [`padded-${++claims}`, request.leaseMs], ...request });
    const limit = request.limit - jobs.length;
    const mayBeCut = limit > 0 && jobs.some(({ payload }) => payload.length >= bytes);
    return mayBeCut ? [...jobs, ...(await claim(adapter, { ...request, limit, waitMs: 0 }))] : jobs;
  }

  function padded(adapter: StorageAdapter): StorageAdapter {
    let room = MAX_PADDING;
    const pad = (job: NewJob): NewJob => ((room -= bytes) < 0 ? job : { ...job, payload: job.payload + padding });
    const own: Partial<StorageAdapter> = {
      claim: (request) => claim(adapter, request),
      enqueue: (jobs, options) => adapter.enqueue(jobs.length > MAX_PADDED_JOBS ? jobs : jobs.map(pad), options),
    };
    return new Proxy(adapter, {
      get(_, name: keyof StorageAdapter) {
        const member: unknown = Reflect.get(name in own ? own : adapter, name);
        if (typeof member !== 'function') return member;
        return (...args: unknown[]) => {
          const result: unknown = member.apply(adapter, args);
          return result instanceof Promise ? result.then(strip) : result;
        };
      },
    });
  }

  async function create(): Promise<StorageFixture> {
    const fixture = await kit.create();
    const wrap = (start?: () => Promise<StorageAdapter>): StorageFixture['reopen'] => start && (() => start().then(padded));
    return {
      adapter: padded(fixture.adapter),
      timeScale: fixture.timeScale,
      advance: (ms) => fixture.advance(ms),
      jumpWall: fixture.jumpWall?.bind(fixture),
      reopen: wrap(fixture.reopen?.bind(fixture)),
      crash: wrap(fixture.crash?.bind(fixture)),
      second: wrap(fixture.second?.bind(fixture)),
      dispose: () => fixture.dispose(),
    };
  }

  const selected = chapters.filter(({ title }) => subjects.test(title) && !/walk|random/i.test(title));
  describe(`with payloads of ${bytes} bytes`, () => describeChapters(selected, { create, sample: kit.sample }));
}
