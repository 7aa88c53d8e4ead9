// Deploys of declared schedules, on one memory storage and a manual clock. Nothing depends on real time, so a seed repeats its deploys.
import { setImmediate } from 'node:timers/promises';
import { createQueue, OrchdError, type Job, type Queue } from 'orchd';
import { MemoryStorageAdapter } from 'orchd/storage/memory';
import { ManualClock } from '../../libs/storage/src/testing/manual-clock.js';
import { seeded, type SeededRandom } from '../harness/seeded-random.js';

const DEPLOYS = Number(process.env.ORCHD_TEST_DEPLOYS ?? 40);
const STEP_MS = 5000;
const PERIOD_MS = 240_000;
const REPLACED_MS = 90_000;
const START = Date.UTC(2030, 0, 1);
const ignore = () => undefined;
const SILENT = { debug: ignore, info: ignore, warn: ignore, error: ignore };

interface Declaration {
  readonly name: string;
  readonly offsetMs: number;
  readonly payload: number;
}

interface Worker {
  readonly declared: Declaration;
  readonly queue: Queue;
  readonly life: { readonly from: number; until: number };
}

const idAt = ({ name }: Declaration, at: number): string => `pay:${name}:${new Date(at).toISOString()}`;
const nextRun = ({ offsetMs }: Declaration, after: number): number => after + PERIOD_MS - ((after - offsetMs) % PERIOD_MS);

class Deployment {
  readonly clock = new ManualClock(START);
  readonly storage = new MemoryStorageAdapter({ clock: this.clock });
  readonly workers: Worker[] = [];
  readonly runs: Job[] = [];
  readonly cancelled = new Set<string>();

  async start(declared: Declaration): Promise<Worker> {
    const life = { from: this.clock.wallMs(), until: Infinity };
    const adapter = new Proxy(this.storage, {
      get(storage, key): unknown {
        if (key === 'open' || key === 'close') return () => Promise.resolve();
        // A killed worker cannot remove its heartbeat.
        if (key === 'changeRecord' && life.until < Infinity) return () => Promise.reject(new OrchdError('storage_unavailable', 'killed'));
        const member: unknown = Reflect.get(storage, key);
        return typeof member === 'function' ? member.bind(storage) : member;
      },
    });
    const { name, offsetMs, payload } = declared;
    const schedules = { [name]: { everyMs: PERIOD_MS, startAt: START - PERIOD_MS + offsetMs, payload } };
    const handlers = { pay: { schedules, handle: (job: Job) => this.runs.push(job) } };
    const worker = { declared, life, queue: await createQueue({ adapter, clock: this.clock, log: SILENT, workers: 1, handlers }) };
    this.workers.push(worker);
    await this.#settle();
    return worker;
  }

  async stop({ queue, life }: Worker, how: 'stop' | 'kill'): Promise<void> {
    if (how === 'kill') life.until = this.clock.wallMs();
    await queue.close();
    life.until = this.clock.wallMs();
  }

  async cancelAndPrune({ queue, declared }: Worker): Promise<void> {
    const id = idAt(declared, nextRun(declared, this.clock.wallMs()));
    if ((await queue.get(id))?.state !== 'delayed') return;
    await queue.cancel(id);
    await this.storage.forget(id);
    this.cancelled.add(id);
  }

  async pass(steps: number): Promise<void> {
    for (let step = 0; step < steps; step++) {
      this.clock.advance(STEP_MS);
      await this.#settle();
    }
  }

  async #settle(): Promise<void> {
    for (let turn = 0; turn < 3; turn++) await setImmediate();
  }
}

async function play(random: SeededRandom): Promise<Deployment> {
  const fleet = new Deployment();
  await fleet.storage.open();
  const anyOffset = (): number => random.between(0, PERIOD_MS / STEP_MS - 1) * STEP_MS;
  const pause = (): Promise<void> => fleet.pass(random.between(0, 20));
  const stop = (worker: Worker): Promise<void> => fleet.stop(worker, random.pick(['stop', 'kill'] as const));
  let other = await fleet.start({ name: 'unchanged', offsetMs: anyOffset(), payload: 0 });
  let current = await fleet.start({ name: 'first', offsetMs: anyOffset(), payload: 0 });
  const original = current.declared;
  for (let version = 1; version <= 3; version++) {
    await pause();
    if (random.next() < 0.3) await fleet.cancelAndPrune(random.pick([current, other]));
    const isOtherDown = random.next() < 0.4;
    if (isOtherDown) await stop(other);
    const change = random.pick([{ offsetMs: anyOffset() }, { payload: version }, { name: `v${version}` }, original]);
    const style = random.pick(['stop first', 'rolling', 'canary']);
    if (style === 'stop first') await stop(current).then(pause);
    const next = await fleet.start({ ...current.declared, ...change });
    await pause();
    if (style !== 'stop first') await stop(style === 'canary' ? next : current);
    if (style !== 'canary') current = next;
    if (isOtherDown) other = await fleet.start(other.declared);
  }
  await fleet.pass(PERIOD_MS / STEP_MS + 4);
  for (const worker of [current, other]) await fleet.stop(worker, 'stop');
  await fleet.storage.close();
  return fleet;
}

function brokenRules({ runs, workers, cancelled, clock }: Deployment): string[] {
  const broken: string[] = [];
  const ran = new Set<string>();
  for (const { id, runAt, payload } of runs) {
    if (ran.has(id)) broken.push(`${id} ran twice`);
    if (cancelled.has(id)) broken.push(`${id} ran although it was cancelled`);
    ran.add(id);
    const recent = workers.filter(
      ({ declared, life }) => id === idAt(declared, runAt) && life.from < runAt && life.until >= runAt - REPLACED_MS,
    );
    const isDeclared = recent.some(({ declared }) => declared.payload === payload && nextRun(declared, runAt - 1) === runAt);
    const successors = new Set(recent.map(({ declared }) => JSON.stringify(declared)));
    // Successors that disagree withdraw nothing, and one that was killed counts for as long as its heartbeat does.
    const isReplaced = successors.size === 1 && recent.some(({ life }) => life.from < runAt - STEP_MS && life.until >= runAt);
    if (isReplaced && !isDeclared) broken.push(`${id} ran although it was replaced`);
  }
  for (const { declared, life } of workers) {
    const isUnchanged = workers.every((worker) => worker.declared.name !== declared.name || worker.declared.offsetMs === declared.offsetMs);
    const last = Math.min(isUnchanged ? nextRun(declared, life.until - STEP_MS) : life.until, clock.wallMs() - 4 * STEP_MS);
    for (let at = nextRun(declared, life.from); at <= last; at += PERIOD_MS) {
      const id = idAt(declared, at);
      if (!ran.has(id) && !cancelled.has(id)) broken.push(`${id} was lost`);
    }
  }
  return broken;
}

it(
  'repeats, loses and revives no run of a declared schedule in generated deploys',
  () =>
    seeded(async (random) => {
      const broken: string[] = [];
      for (let deploy = 0; deploy < DEPLOYS; deploy++)
        broken.push(...brokenRules(await play(random)).map((rule) => `deploy ${deploy}: ${rule}`));
      expect(broken).toEqual([]);
    }),
  DEPLOYS * 3000,
);
