import { expect } from '@jest/globals';
import { setTimeout } from 'node:timers/promises';
import { atATime } from './at-a-time.js';
import { unfinished, violations } from './invariants.js';
import { Ledger } from './ledger.js';
import { LedgerClient } from './ledger-client.js';
import { listAll, recount } from './recount.js';
import type { SeededRandom } from './seeded-random.js';
import { SeenJobs } from './seen-jobs.js';
import type { ServiceProcess } from './service-process.js';
import { Traffic } from './traffic.js';

const LONGEST_START_MS = 1500;
const MOST_ANSWERS = 800;
/** In every fourth round, the service is killed while it starts. */
const START_EVERY = 4;
/** The number of clients that retry the unknown submits at the end. */
const CLIENTS = 32;
/** A busy service may respond with `storage_slow`. */
const TRIES = 5;

export interface KillRoundsOptions {
  readonly random: SeededRandom;
  /** Starts a service on the storage that all rounds share. */
  readonly launch: () => ServiceProcess;
  /** Causes further damage to the storage after the process has exited. */
  readonly afterKill?: () => void;
}

/**
 * Starts one service after another on the same storage, and kills each with SIGKILL at a random moment, under load or during start-up.
 * After each restart, the storage is checked against everything that the clients sent and received.
 */
export class KillRounds {
  readonly #ledger = new Ledger('kill');
  readonly #seen = new SeenJobs();

  constructor(private readonly options: KillRoundsOptions) {}

  async run(rounds: number): Promise<void> {
    for (let round = 1; round <= rounds; round++) {
      await (round % START_EVERY === 0 ? this.#killWhileStarting() : this.#killUnderLoad());
      this.options.afterKill?.();
    }
    await this.#finish();
  }

  /** The kill may come before the lock is taken, during replay, or while leftover jobs run. */
  async #killWhileStarting(): Promise<void> {
    const service = this.options.launch();
    await setTimeout(this.options.random.between(0, LONGEST_START_MS));
    await kill(service);
  }

  async #killUnderLoad(): Promise<void> {
    const { random, launch } = this.options;
    const service = await launch().ready();
    await this.#expectInvariants(service);
    const traffic = new Traffic(service, this.#ledger, this.#seen, random);
    await this.#ledger.answered(random.between(1, MOST_ANSWERS), service.exited);
    await setTimeout(random.between(0, 10));
    await kill(service);
    await traffic.stop();
    expect(traffic.client.surprises).toEqual([]);
  }

  async #expectInvariants(service: ServiceProcess): Promise<void> {
    expect(violations(await recount(service), this.#ledger, this.#seen)).toEqual([]);
  }

  async #finish(): Promise<void> {
    const service = await this.options.launch().ready();
    await this.#expectInvariants(service);
    await this.#retryUnknown(service);
    await atATime(CLIENTS, await listAll(service, 'state=delayed'), ({ id }) => service.post(`/jobs/${id}/cancel`));
    await this.#expectInvariants(service);
    expect(unfinished(await recount(service))).toEqual([]);
    expect(await service.stop()).toEqual({ code: 0, signal: null });
  }

  /** Retries the submits whose outcome is unknown, as R15 requires of a client. */
  async #retryUnknown(service: ServiceProcess): Promise<void> {
    const client = new LedgerClient(service.port, this.#ledger, this.#seen);
    await atATime(CLIENTS, this.#ledger.with('unknown'), async (submission) => {
      for (let tries = TRIES; tries > 0 && submission.standing === 'unknown'; tries--) await client.repeat(submission);
    });
    expect(client.surprises).toEqual([]);
    expect(this.#ledger.with('sent', 'unknown')).toEqual([]);
  }
}

/** Kills the service. If it had already crashed, the test fails with the service's output. */
async function kill(service: ServiceProcess): Promise<void> {
  const { signal } = await service.kill();
  expect(signal === 'SIGKILL' ? '' : service.stdout + service.stderr).toBe('');
}
