// Several worker pools in this process, on one memory storage and a manual clock. Nothing depends on real time, so a seed repeats its round.
import { jest } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { createQueue, OrchdError, type Clock, type ErrorCode, type Queue, type StorageAdapter } from 'orchd';
import { realClock } from '@orchd/storage/core';
import { MemoryStorageAdapter } from 'orchd/storage/memory';
import { ALWAYS_TAKES_TURNS } from '../../libs/queue/src/worker-pool/claim/turns.js';
import { ManualClock } from '../../libs/storage/src/testing/manual-clock.js';
import type { SeededRandom } from '../harness/seeded-random.js';
import { blackout, LEASE_MS, OUTAGE_MS, recordWaits, rush, SILENT, workerOptions } from './jobs.js';
import type { Line, Recorder } from './ledger.js';
import type { Action, Fleet } from './operator.js';

/** How far the clock advances in each turn of the event loop. */
const TURN_MS = 5;
/** The storage calls that take time, and that a killed process can no longer make. */
const NETWORK_CALLS = new Set<unknown>(
  `enqueue claim extend ack nack release requeue reap save saved signal signals get list cancel promote redrive updateJob deleteJob
  broadcast changeRecord listRecords`.split(/\s+/),
);

/** Death notices bypass the network, because a process that is lost while it takes one may lose the event (ADR 0047). */
function isDeathNotice(argument: unknown): boolean {
  return argument === 'death' || (argument as { kind?: unknown } | undefined)?.kind === 'death';
}

/** A process as its pool experiences it: its clock and its connection, which stop while it is frozen. */
class SimulatedProcess implements Clock {
  readonly [ALWAYS_TAKES_TURNS] = true;
  isKilled = false;
  isCutOff = false;
  queue!: Queue;
  /** The timers that became due while the process was frozen. It is null while the process runs. */
  #overdue: (() => void)[] | null = null;
  #lastArrivalMs = 0;
  #claims = 0;

  constructor(
    private readonly name: string,
    private readonly clock: ManualClock,
    readonly random: SeededRandom,
    private readonly lines: Line[],
  ) {}

  readonly wallMs = (): number => this.clock.wallMs();
  readonly monoMs = (): number => this.clock.monoMs();
  readonly pause = (ms: number): Promise<void> => new Promise((resolve) => this.setTimer(ms, resolve));
  readonly record: Recorder = (event, fact) => {
    if (!this.isKilled) this.lines.push({ ...fact, event, by: this.name, at: this.wallMs() });
  };

  setTimer(ms: number, callback: () => void): () => void {
    let isCancelled = false;
    const fire = (): void => {
      if (this.#overdue) this.#overdue.push(fire);
      else if (!isCancelled) callback();
    };
    const cancel = this.clock.setTimer(ms, fire);
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  async freeze(until: Promise<void>): Promise<void> {
    const overdue: (() => void)[] = (this.#overdue = []);
    await until;
    this.#overdue = null;
    for (const fire of overdue) fire();
  }

  /** Returns this process's view of the storage. Its leases expire, as they do on a storage in another process. */
  connect(storage: StorageAdapter): StorageAdapter {
    const own: Partial<StorageAdapter> = {
      capabilities: { ...storage.capabilities, shared: true, leasesExpire: true },
      close: () => Promise.resolve(),
      health: () => ({ ...storage.health(), writable: !this.isCutOff }),
      onBroadcast: (channel, listener) =>
        storage.onBroadcast(
          channel,
          isDeathNotice(channel)
            ? listener
            : (text) =>
                void this.#travel('storage_unavailable').then(
                  () => listener(text),
                  () => undefined,
                ),
        ),
      claim: (request) => storage.claim({ ...request, holder: [`${this.name}:${++this.#claims}`, LEASE_MS] }),
    };
    return new Proxy(storage, {
      get: (_, name) => {
        const member: unknown = Reflect.get(Object.hasOwn(own, name) ? own : storage, name);
        if (typeof member !== 'function') return member;
        const call = (...args: unknown[]): unknown => Reflect.apply(member, storage, args);
        if (!NETWORK_CALLS.has(name)) return call;
        return (...args: unknown[]) =>
          isDeathNotice(args[0])
            ? call(...args)
            : this.#travel('storage_unavailable')
                .then(() => call(...args))
                .finally(() => this.#travel('outcome_unknown'));
      },
    });
  }

  /** Delays a request or a response, without letting it overtake an earlier one. In an outage, it rejects with `code`. */
  async #travel(code: ErrorCode): Promise<void> {
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, this.monoMs() + this.random.between(0, 3 * TURN_MS));
    await this.pause(this.#lastArrivalMs - this.monoMs());
    if (this.isKilled) throw new OrchdError('not_open', 'the process has been killed');
    if (this.isCutOff) throw new OrchdError(code, 'the network is down');
  }
}

export async function startSimulatedFleet(random: SeededRandom): Promise<Fleet> {
  const clock = new ManualClock();
  const lines: Line[] = [];
  const server = new SimulatedProcess('server', clock, random, lines);
  const storage = new MemoryStorageAdapter({ clock: server, random: () => random.next() });
  // A wait for a result ignores the option `clock`, so that its timeout also works in an application's tests.
  const spies = [
    jest.spyOn(realClock, 'wallMs').mockImplementation(() => clock.wallMs()),
    jest.spyOn(realClock, 'monoMs').mockImplementation(() => clock.monoMs()),
    jest.spyOn(realClock, 'setTimer').mockImplementation((ms, callback) => clock.setTimer(ms, callback)),
  ];
  const processes: SimulatedProcess[] = [];

  async function start(name: string): Promise<SimulatedProcess> {
    const process = new SimulatedProcess(name, clock, random, lines);
    processes.push(process);
    const options = name === 'operator' ? { log: SILENT } : { ...workerOptions(process), clock: process, random: () => random.next() };
    process.queue = await createQueue({ ...options, adapter: process.connect(storage) });
    process.queue.on('dead', ({ id }) => lines.push({ event: 'announced', job: id, by: name, at: clock.wallMs() }));
    if (name !== 'operator') await recordWaits(process.queue, process);
    return process;
  }

  const startWorker = (): Promise<SimulatedProcess> => start(`worker-${processes.length}`);
  const operator = await start('operator');
  const workers = [await startWorker(), await startWorker(), await startWorker()];

  async function restart(isKilled: boolean): Promise<void> {
    const index = random.between(0, workers.length - 1);
    workers[index]!.isKilled = isKilled;
    // A killed process reaches neither the storage nor the ledger, so closing it only frees its resources.
    await workers[index]!.queue.close();
    workers[index] = await startWorker();
  }

  async function cutOff(victims: SimulatedProcess[], startAction: (action: Action) => Promise<unknown>): Promise<void> {
    void startAction(rush);
    await operator.pause(100);
    for (const victim of victims) victim.isCutOff = true;
    await operator.pause(OUTAGE_MS);
    for (const victim of victims) victim.isCutOff = false;
  }

  /** Like a frozen service, the storage does not count this time against leases. */
  async function stopServer(ms: number): Promise<void> {
    for (const process of processes) process.isCutOff = true;
    await server.freeze(operator.pause(ms));
    for (const process of processes) process.isCutOff = false;
  }

  const freeze = (ms: number): Promise<void> => random.pick(workers).freeze(operator.pause(ms));
  let isOpen = true;
  const ticking = (async () => {
    for (; isOpen; await setImmediate()) clock.advance(TURN_MS);
  })();

  return {
    queue: operator.queue,
    keepsCallOrder: true,
    disruptions: {
      kill: () => restart(true),
      shutdown: () => restart(false),
      stall: () => freeze(random.between(100, LEASE_MS)),
      freeze: () => freeze(2 * LEASE_MS),
      blackout: (startAction) => startAction((op) => blackout(op, stopServer)),
      outage: (startAction) => cutOff(random.pick([[operator, ...workers], [operator], [random.pick(workers)]]), startAction),
    },
    record: operator.record,
    now: operator.wallMs,
    pause: operator.pause,
    async close() {
      await operator.pause(200); // Listeners run shortly after their events.
      await Promise.all(processes.map(({ queue }) => queue.close()));
      await storage.close();
      isOpen = false;
      await ticking;
      for (const spy of spies) spy.mockRestore();
      return lines;
    },
  };
}
