// Deploys of declared schedules and operators' actions on them, on one memory storage and a manual clock. Nothing depends on real time, so
// a seed repeats its sequences.
import { setImmediate } from 'node:timers/promises';
import { createQueue, OrchdError, type Job, type Queue } from 'orchd';
import { MemoryStorageAdapter } from 'orchd/storage/memory';
import { ManualClock } from '../../libs/storage/src/testing/manual-clock.js';
import { repeatsOfTier } from '../../libs/storage/src/testing/tier.fixture.js';
import { seeded, type SeededRandom } from '../harness/seeded-random.js';

const DEPLOYS = Number(process.env.ORCHD_TEST_DEPLOYS ?? 40);
const STEP_MS = 5000;
const PERIOD_MS = 240_000;
const REPLACED_MS = 90_000;
const START = Date.UTC(2030, 0, 1);
const SCHEDULER_CALLS: unknown[] = ['get', 'list', 'listRecords', 'enqueue', 'cancel', 'forget', 'schedules', 'changeSchedule'];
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

  /** If this is set, it is called between each storage call of a scheduler and its reply. */
  beforeReply: (() => Promise<void> | undefined) | undefined;

  constructor(private readonly isShared = false) {}

  async start(declared: Declaration): Promise<Worker> {
    const life = { from: this.clock.wallMs(), until: Infinity };
    const capabilities = { ...this.storage.capabilities, shared: this.isShared };
    const delayed = (reply: Promise<unknown>) => (this.beforeReply ? reply.finally(this.beforeReply) : reply);
    const adapter = new Proxy(this.storage, {
      get(storage, key): unknown {
        if (key === 'open' || key === 'close') return () => Promise.resolve();
        // A killed worker cannot remove its heartbeat.
        if (key === 'changeRecord' && life.until < Infinity) return () => Promise.reject(new OrchdError('storage_unavailable', 'killed'));
        if (key === 'capabilities') return capabilities;
        const member: unknown = Reflect.get(storage, key);
        if (typeof member !== 'function') return member;
        return SCHEDULER_CALLS.includes(key) ? (...args: unknown[]) => delayed(member.apply(storage, args)) : member.bind(storage);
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

  async pass(steps: number, stepMs = STEP_MS): Promise<void> {
    for (let step = 0; step < steps; step++) {
      this.clock.advance(stepMs);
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

const RUN_ACTIONS = ['cancel', 'run now', 'move', 'move back', 'prune', 'purge', 'deploy', 'wait'] as const;
const PAUSE_ACTIONS = ['pause', 'pause and outage', 'resume', 'resume', 'late enqueue'] as const;
type Action = (typeof RUN_ACTIONS | typeof PAUSE_ACTIONS)[number];

/** Acts on the next run of one schedule, and predicts from these actions which runs happen. */
class Operator {
  readonly #expected: string[] = [];
  readonly #changes = new Map<string, 'cancelled' | 'moved'>();
  #isPaused = false;

  constructor(
    private readonly fleet: Deployment,
    private worker: Worker,
    private readonly random: SeededRandom,
  ) {}

  async act(action: Action): Promise<unknown> {
    const { queue, declared } = this.worker;
    const { id, at } = this.#next();
    const state = (await queue.get(id))?.state;
    switch (action) {
      case 'prune':
        return (state === 'done' || state === 'cancelled') && this.fleet.storage.forget(id);
      case 'purge':
        if (state === 'cancelled') this.#changes.delete(id);
        return queue.purge({ states: ['done', 'cancelled'] });
      case 'deploy':
        return this.#deploy(0);
      case 'wait':
        return this.pass(this.random.between(1, 30));
      case 'pause and outage':
        await this.act('pause');
        return this.#deploy(PERIOD_MS / STEP_MS);
      case 'pause':
      case 'resume':
        this.#isPaused = action === 'pause';
        return queue.schedules[action](`pay:${declared.name}`);
      case 'late enqueue':
        return !state && !this.#changes.has(id) && queue.enqueue({ type: 'pay', id, runAt: at, payload: declared.payload });
      default:
        return state === 'delayed' && this.#changeJob(action);
    }
  }

  async pass(steps: number): Promise<void> {
    for (let step = 0; step < steps; step++) {
      const { id, at } = this.#next();
      // Workers confirm a job in the middle of the last step before it is due.
      await this.fleet.pass(2, STEP_MS / 2);
      const happens = this.#changes.has(id) ? this.#changes.get(id) === 'moved' : !this.#isPaused;
      if (happens && at === this.fleet.clock.wallMs()) this.#expected.push(id);
    }
  }

  async wrongAnnouncement(): Promise<string[]> {
    const { id, at } = this.#next();
    const isUsedUp = this.#changes.get(id) === 'cancelled' || this.fleet.runs.some((job) => job.id === id);
    const expected = this.#isPaused ? null : at + (isUsedUp ? PERIOD_MS : 0);
    const [schedule] = await this.worker.queue.schedules.list();
    const job = await this.worker.queue.get(id);
    const movedTo = !this.#isPaused && job?.state === 'delayed' && job.runAt !== at && new Date(job.runAt).toISOString();
    if (movedTo && !schedule?.warnings?.join().includes(movedTo)) return [`did not announce the move to ${movedTo}`];
    return schedule?.nextAt === expected ? [] : [`announced ${schedule?.nextAt} instead of ${expected}`];
  }

  /** Lets the changed runs become due, and resolves with those that did not happen as often as predicted. */
  async finish(): Promise<string[]> {
    await this.pass((this.#next().at + PERIOD_MS / 2 - this.fleet.clock.wallMs()) / STEP_MS);
    await this.fleet.stop(this.worker, 'stop');
    const ran = this.fleet.runs.map(({ id }) => id);
    return [...new Set([...ran, ...this.#expected])].flatMap((id) => {
      const count = ran.filter((other) => other === id).length;
      return count === Number(this.#expected.includes(id)) ? [] : [`${id} ran ${count} times`];
    });
  }

  #changeJob(action: 'cancel' | 'run now' | 'move' | 'move back'): Promise<Job> {
    const { queue } = this.worker;
    const { id, at } = this.#next();
    if (action === 'move back') this.#changes.delete(id);
    else this.#changes.set(id, action === 'cancel' ? 'cancelled' : 'moved');
    if (action === 'cancel') return queue.cancel(id);
    if (action === 'run now') return queue.runNow(id);
    return queue.update(id, { runAt: at + (action === 'move' ? this.random.pick([-30, -10, 10]) * STEP_MS : 0) });
  }

  async #deploy(outageSteps: number): Promise<void> {
    const { declared } = this.worker;
    await this.fleet.stop(this.worker, this.random.pick(['stop', 'kill'] as const));
    await this.pass(outageSteps);
    this.worker = await this.fleet.start({ ...declared, payload: declared.payload + 1 });
  }

  #next(): { readonly id: string; readonly at: number } {
    const at = nextRun(this.worker.declared, this.fleet.clock.wallMs());
    return { id: idAt(this.worker.declared, at), at };
  }
}

async function operate(random: SeededRandom, actions: readonly Action[]): Promise<string[]> {
  const fleet = new Deployment();
  await fleet.storage.open();
  const operator = new Operator(fleet, await fleet.start({ name: 'first', offsetMs: 0, payload: 0 }), random);
  const broken: string[] = [];
  for (const action of actions) {
    await operator.act(action);
    await operator.pass(1);
    broken.push(...(await operator.wrongAnnouncement()));
  }
  broken.push(...(await operator.finish()));
  await fleet.storage.close();
  return broken;
}

it.each<[string, readonly Action[]]>([
  ['change runs', RUN_ACTIONS],
  ['also pause the schedule', [...RUN_ACTIONS, ...PAUSE_ACTIONS]],
])(
  'announces the next run, and performs each run once unless it is skipped, while operators %s',
  (_, choices) =>
    seeded(async (random) => {
      const failures: string[] = [];
      for (let sequence = 0; sequence < DEPLOYS; sequence++) {
        const actions = Array.from({ length: 16 }, () => random.pick(choices));
        const broken = new Set(await operate(random, actions));
        if (broken.size > 0) failures.push(`${actions.join(', ')}: ${[...broken].join('; ')}`);
      }
      expect(failures).toEqual([]);
    }),
  DEPLOYS * 3000,
);

const DECLARED: Declaration = { name: 'first', offsetMs: 0, payload: 0 };
const HOUR = 3_600_000;

/** Each situation leads up to the run at `START + PERIOD_MS`, and calls `watch` when the calls that can be interrupted start. */
const SITUATIONS: Record<string, (fleet: Deployment, watch: () => void) => Promise<unknown>> = {
  'a run is planned': (fleet, watch) => fleet.start(DECLARED).then(watch),
  'a run is cancelled': async (fleet, watch) => fleet.cancelAndPrune(await fleet.start(DECLARED)).then(watch),
  'a run was started early': async (fleet, watch) => {
    await (await fleet.start(DECLARED)).queue.runNow(idAt(DECLARED, START + PERIOD_MS));
    watch();
  },
  'a worker starts after a cancellation': async (fleet, watch) => {
    const worker = await fleet.start(DECLARED);
    await fleet.cancelAndPrune(worker);
    await fleet.stop(worker, 'stop');
    watch();
    await fleet.start(DECLARED);
  },
  'a new version replaces the run': async (fleet, watch) => {
    await fleet.stop(await fleet.start(DECLARED), 'stop');
    watch();
    await fleet.start({ ...DECLARED, payload: 1 });
  },
  'two workers start': async (fleet, watch) => {
    watch();
    for (let worker = 0; worker < 2; worker++) await fleet.start(DECLARED);
  },
  'two workers share a stored schedule': async (fleet, watch) => {
    const idle = { ...DECLARED, offsetMs: 24 * HOUR };
    await fleet.start(idle);
    await (await fleet.start(idle)).queue.schedules.put('stored', { type: 'pay', everyMs: PERIOD_MS });
    await fleet.pass(1, PERIOD_MS - STEP_MS);
    watch();
  },
};

/** Holds back the reply to one storage call while the clock jumps, jobs run and retention deletes them. Resolves with null if there is no such call. */
async function jumpDuringCall(situation: string, call: number, jumpMs: number): Promise<string[] | null> {
  const fleet = new Deployment(situation.startsWith('two workers'));
  await fleet.storage.open();
  let [calls, reply] = [0, ignore as () => void];
  await SITUATIONS[situation]!(fleet, () => {
    fleet.beforeReply = () => (calls++ === call ? new Promise((resolve) => (reply = resolve)) : undefined);
  });
  // The last step before the run stops where workers confirm its job.
  const stops = [60_000, PERIOD_MS - STEP_MS / 2, PERIOD_MS].map((ms) => START + ms);
  for (const at of stops) if (calls <= call && at > fleet.clock.wallMs()) await fleet.pass(1, at - fleet.clock.wallMs());
  const isHeld = calls > call;
  fleet.beforeReply = undefined;
  if (isHeld) {
    await fleet.pass(1, Math.max(0, START + PERIOD_MS - fleet.clock.wallMs()));
    // Timers fire only in the last two minutes of a jump, which keeps the test fast.
    fleet.clock.jumpWall(Math.max(0, jumpMs - 120_000));
    await fleet.pass(1, Math.min(jumpMs, 120_000));
    // Retention keeps a job for at least a minute.
    const { jobs } = await fleet.storage.list();
    for (const { id, finishedAt } of jobs) if (finishedAt !== null && jumpMs > 60_000) await fleet.storage.forget(id);
    reply();
    await fleet.pass(1, 0);
    await fleet.pass(8, PERIOD_MS / 4);
  }
  for (const worker of fleet.workers) await fleet.stop(worker, 'stop');
  await fleet.storage.close();
  const ran = fleet.runs.map(({ id }) => id);
  const broken = [
    ...ran.filter((id, i) => ran.indexOf(id) < i).map((id) => `${id} ran twice`),
    ...ran.filter((id) => fleet.cancelled.has(id)).map((id) => `${id} ran although it was cancelled`),
    ...(fleet.runs.some(({ runAt }) => runAt > START + PERIOD_MS + jumpMs) ? [] : ['the schedule has stopped']),
  ];
  return isHeld ? broken : null;
}

it.each(Object.keys(SITUATIONS))(
  'repeats and revives no run if the clock jumps between any two storage calls while %s',
  async (situation) => {
    const failures: string[] = [];
    for (const jumpMs of repeatsOfTier([STEP_MS, PERIOD_MS / 2, HOUR + PERIOD_MS])) {
      let call = 0;
      for (let broken; (broken = await jumpDuringCall(situation, call, jumpMs)); call++)
        failures.push(...broken.map((rule) => `${jumpMs} ms in call ${call}: ${rule}`));
      expect(call).toBeGreaterThan(3);
    }
    expect(failures).toEqual([]);
  },
  300_000,
);
