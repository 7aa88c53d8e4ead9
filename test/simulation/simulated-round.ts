import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { hasCode, type JobRecord } from '@orchd/storage';
import { ManualClock } from '@orchd/storage/testing';
import { MemoryDisk } from '../../libs/storage/src/adapters/wal/log/disk/memory-disk.fixture.js';
import { assertSound } from '../../libs/storage/src/testing/invariants.js';
import { SeededRandom } from '../harness/seeded-random.js';
import { isRefusal, SimulatedBoot } from './simulated-boot.js';
import { SimulatedComposition } from './simulated-composition.js';
import { SimulatedLedger } from './simulated-ledger.js';

const STEPS_OF_A_BOOT = 30;
const MOST_BOOTS = 4;
/** A fault occurs within this many I/O calls from the start of the process. Opening the storage takes about 30 of them. */
const FAULT_WITHIN_CALLS = 150;
/** Far more time than any chain of retries takes. */
const HEALING_STEPS = 3000;

/** With `late EIO`, time passes and more calls arrive before the sync fails. */
type Fault = 'none' | 'power cut' | 'kill' | 'EIO' | 'late EIO' | 'short' | 'full';
const FAULTS: readonly Fault[] = ['none', 'power cut', 'power cut', 'kill', 'EIO', 'late EIO', 'short', 'full'];
/** The maximum number of event loop turns that a sync takes on a slow disk. */
const SLOW_SYNC_TURNS = 6;

/**
 * One round has a disk, a clock, a client, and a series of processes that die in various ways, all driven by one seed. The last process
 * runs without faults until every job has finished, and then the client's ledger is compared with the storage (I1-I7).
 */
export class SimulatedRound {
  readonly #random: () => number;
  readonly #disk = new MemoryDisk();
  readonly #clock = new ManualClock();
  readonly #ledger = new SimulatedLedger();
  readonly #composition = new SimulatedComposition(() => this.#random());
  /** The share of steps that use groups, unique keys, children, steps or signals. Some rounds use none of them. */
  readonly #composedShare: number;
  readonly #segmentBytes: number;
  /** Only some rounds do, because a read causes a sync, which leaves less for a power cut to lose. */
  readonly #readsInEveryStep: boolean;
  readonly #trace: string[] = [];
  #serial = 0;
  #failure: Error | null = null;

  constructor(seed: number) {
    const numbers = new SeededRandom(seed);
    this.#random = () => numbers.next();
    this.#composedShare = this.#below(3) / 3;
    this.#segmentBytes = 4096 * (1 + this.#below(4));
    this.#readsInEveryStep = this.#below(3) === 0;
  }

  /** The events of the round, for the failure message. */
  get trace(): readonly string[] {
    return this.#trace;
  }

  async run(): Promise<void> {
    const boots = 1 + this.#below(MOST_BOOTS);
    for (let boot = 0; boot < boots; boot++) await this.#live(FAULTS[this.#below(FAULTS.length)]!);
    await this.#heal();
  }

  async #live(fault: Fault): Promise<void> {
    const boot = this.#boot();
    this.#arm(boot, fault);
    const opened = await boot.open().then(
      () => true,
      (error: unknown) => this.#say(`open fails: ${String(error)}`) === null,
    );
    for (let step = 0; opened && !boot.dead && step < STEPS_OF_A_BOOT; step++) {
      this.#act(boot);
      if (this.#readsInEveryStep) this.#listFinished(boot);
      await boot.pass(this.#below(4) === 0 ? this.#below(400) : this.#below(20));
    }
    this.#disk.capacityBytes = Infinity;
    this.#say(boot.dead ? 'the process is dead' : 'the process ends in order');
    await boot.end(fault !== 'none');
    this.#disk.capacityBytes = Infinity; // The disk may have become full only now.
    this.#ledger.hungUp();
    if (fault !== 'none') this.#disk.kill(); // A process whose disk failed has not released anything cleanly.
  }

  /** Schedules the fault for a random I/O call of the process. */
  #arm(boot: SimulatedBoot, fault: Fault): void {
    const strikesAt = 1 + this.#below(FAULT_WITHIN_CALLS);
    this.#say(`a process starts; ${fault} at I/O call ${strikesAt}`);
    let syncFails = false;
    const slowest = this.#below(2) * SLOW_SYNC_TURNS;
    boot.fs.gate = async () => {
      for (let turns = this.#below(slowest + 1); turns > 0; turns--) await setImmediate();
      if (!syncFails) return;
      syncFails = false; // As on Linux, the next sync succeeds without the data that this one lost.
      throw Object.assign(new Error('EIO: a sync'), { code: 'EIO' });
    };
    let calls = 0;
    boot.fs.fault = ({ method }) => {
      // Reads of finished jobs are not counted, because there are so many that few faults would strike a write.
      if (method === 'readNow') return fault === 'EIO' && this.#below(20) === 0 ? fault : undefined;
      if (++calls !== strikesAt || boot.dead) return undefined;
      this.#say(`${fault} strikes`);
      if (fault === 'EIO' || fault === 'short') return fault;
      if (fault === 'late EIO') syncFails = true;
      if (fault === 'full') this.#disk.capacityBytes = this.#disk.usedBytes + this.#below(2 * this.#segmentBytes);
      if (fault === 'power cut' || fault === 'kill') this.#kill(boot, fault);
      return undefined;
    };
  }

  #kill(boot: SimulatedBoot, how: 'power cut' | 'kill'): void {
    boot.dead = true;
    this.#ledger.hungUp();
    if (how === 'kill') this.#disk.kill();
    else this.#disk.cutPower({ random: this.#random });
  }

  #act(boot: SimulatedBoot): void {
    if (this.#random() < this.#composedShare) return this.#composition.act(boot);
    const dice = this.#random();
    if (dice < 0.5) this.#enqueue(boot);
    else if (dice < 0.8) this.#read(boot);
    else if (dice < 0.87) this.#quietly('cancel', (id) => boot.queue.cancel(id));
    else if (dice < 0.92) this.#quietly('redrive', (id) => boot.queue.retry(id));
    else if (dice < 0.93) boot.queue.pause('default').catch(() => undefined);
    else if (dice < 0.96) boot.queue.resume('default').catch(() => undefined);
  }

  #enqueue(boot: SimulatedBoot): void {
    const jobs = Array.from({ length: 1 + this.#below(4) }, () => {
      const id = `job-${++this.#serial}`;
      const payload = { n: this.#serial, text: 'x'.repeat(this.#below(600)) };
      this.#ledger.sent(id, JSON.stringify(payload));
      const delayMs = this.#below(3) === 0 ? this.#below(500) : 0;
      return {
        type: 'work',
        id,
        payload,
        delayMs,
        priority: this.#below(10),
        maxAttempts: 1 + this.#below(4),
        maxRequeues: this.#below(4),
      };
    });
    const answer = (fate: 'acked' | 'refused' | 'unknown') => {
      if (boot.dead) return;
      this.#say(`${jobs.map(({ id }) => id).join(' ')}: ${fate}`);
      for (const { id } of jobs) this.#ledger.answered(id, fate);
    };
    boot.queue.enqueueMany(jobs).then(
      () => answer('acked'),
      (error: unknown) => answer(isRefusal(error) ? 'refused' : 'unknown'),
    );
  }

  #read(boot: SimulatedBoot): void {
    const id = this.#someId();
    if (id === undefined) return;
    // This read may miss a job that is first acknowledged or shown while the read is pending.
    const known = this.#ledger.isKnown(id);
    boot.storage.get(id).then(
      (record) => {
        if (!boot.dead && (known || record !== null)) this.#observe(id, record);
      },
      (error: unknown) => this.#readFailed(error),
    );
  }

  /** Payloads and results of finished jobs are read from disk. Reading them in every step covers every phase of a compaction. */
  #listFinished(boot: SimulatedBoot): void {
    const state = (['done', 'dead', 'cancelled'] as const)[this.#below(3)];
    boot.storage.list({ state, type: 'work' }).then(
      ({ jobs }) => {
        if (!boot.dead) for (const job of jobs) this.#observe(job.id, job);
      },
      (error: unknown) => this.#readFailed(error),
    );
  }

  /** A read may fail because of a fault. No fault changes written bytes or deletes a segment, so either error means a wrong location. */
  #readFailed(error: unknown): void {
    if (hasCode(error, 'storage_damaged') || String(error).includes('ENOENT')) this.#failure ??= error as Error;
  }

  #quietly(what: string, call: (id: string) => Promise<unknown>): void {
    const id = this.#someId();
    if (id === undefined) return;
    call(id).then(
      () => this.#say(`${what} ${id}`),
      () => undefined,
    );
  }

  async #heal(): Promise<void> {
    const boot = this.#boot();
    boot.kind = true;
    await boot.open();
    try {
      await boot.queue.resume('default');
      await this.#composition.heal(boot);
      for (let step = 0; step < HEALING_STEPS; step++) {
        const { ready, delayed, active } = await boot.storage.counts();
        if (ready + delayed + active === 0) break;
        await boot.pass(50);
      }
      await this.#audit(boot);
    } finally {
      await boot.end();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  async #audit(boot: SimulatedBoot): Promise<void> {
    const recount = { delayed: 0, ready: 0, active: 0, done: 0, dead: 0, cancelled: 0 };
    for (const id of this.#ledger.ids()) {
      const record = await boot.storage.get(id);
      this.#observe(id, record);
      if (record === null) continue;
      recount[record.state]++;
      assert.ok(['done', 'dead', 'cancelled'].includes(record.state), `${id} is ${record.state} although nothing fails any more (I5)`);
    }
    for (const { state } of await this.#composition.audit(boot)) recount[state]++;
    assert.deepEqual(await boot.storage.counts(), recount, 'the counts equal a recount (I7)');
  }

  /** Also runs when nothing awaits it, so a failure is saved for the end of the round. */
  #observe(id: string, record: JobRecord | null): void {
    try {
      this.#ledger.shown(id, record);
      if (record !== null) assertSound(record);
    } catch (error) {
      this.#failure ??= error as Error;
    }
  }

  #boot(): SimulatedBoot {
    return new SimulatedBoot({
      disk: this.#disk,
      clock: this.#clock,
      random: this.#random,
      ledger: this.#ledger,
      composition: this.#composition,
      segmentBytes: this.#segmentBytes,
    });
  }

  #someId(): string | undefined {
    return this.#serial === 0 ? undefined : `job-${1 + this.#below(this.#serial)}`;
  }

  #below(n: number): number {
    return Math.floor(this.#random() * n);
  }

  #say(what: string): null {
    this.#trace.push(what);
    return null;
  }
}
