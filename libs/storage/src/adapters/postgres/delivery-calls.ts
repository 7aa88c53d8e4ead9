import { createHash } from 'node:crypto';
import { LIMITS, type ExtendOutcome, type ExtendRequest, type JobError, type Lease } from '../../contract/index.js';
import { CommandBatcher } from './command-batcher.js';
import type { LockWaits } from './lock-waits.js';
import type { Run } from './postgres-connections.js';
import { encodeProgress, encodeText } from './row-codec.js';
import { ACK, EXTEND, HELD, REPEATED_ACKS, REPEATED_SETTLES, SETTLE, SETTLE_LOCKED } from './sql/settle.js';

interface Ack {
  readonly lease: Lease;
  readonly result: string | null;
}

/** A delivery that ends in another way than with success. */
export interface Settle {
  readonly lease: Lease;
  readonly verb: 'nack' | 'release' | 'requeue';
  readonly dead?: boolean;
  readonly delayMs?: number;
  readonly error?: JobError;
  /** What a repeated call has in common with the first one (R4). */
  readonly sameCall: readonly unknown[];
}

interface Extend extends ExtendRequest {
  readonly leaseMs: number;
}

interface LeaseRow extends Lease {
  readonly cancel_requested: boolean;
}

/** Jobs in one statement: more would make the first ones wait. */
const LIMIT = 1000;

/** What is said with a lease. True stands for done, false for a lease that is lost. */
export class DeliveryCalls {
  readonly #run: Run;
  readonly #locks: LockWaits;
  readonly #acks = new CommandBatcher<Ack, boolean>({ send: (acks) => this.#ackAll(acks), limit: LIMIT, keyOf: idOf });
  readonly #settles = new CommandBatcher<Settle, boolean>({ send: (settles) => this.#settleAll(settles), limit: LIMIT, keyOf: idOf });
  readonly #extends = new CommandBatcher<Extend, ExtendOutcome>({ send: (extensions) => this.#extendAll(extensions), limit: LIMIT });
  /** Notes on their way, by job: they arrive before the delivery ends. */
  readonly #notes = new Map<string, Promise<unknown>>();

  constructor(run: Run, locks: LockWaits) {
    this.#run = run;
    this.#locks = locks;
  }

  async ack(lease: Lease, result: string | null): Promise<boolean> {
    await this.#notes.get(lease.id);
    return this.#acks.push({ lease, result });
  }

  async settle(settle: Settle): Promise<boolean> {
    await this.#notes.get(settle.lease.id);
    return (await this.#settles.push(settle)) || this.#settleLater(settle);
  }

  extend(request: ExtendRequest, leaseMs: number): Promise<ExtendOutcome> {
    const outcome = this.#extends.push({ ...request, leaseMs });
    if (request.progress === undefined && request.log === undefined) return outcome;
    const { id } = request.lease;
    const arrived = outcome
      .catch(() => undefined)
      .then(() => {
        if (this.#notes.get(id) === arrived) this.#notes.delete(id);
      });
    this.#notes.set(id, arrived);
    return outcome;
  }

  async idle(): Promise<void> {
    await this.#extends.idle();
    await Promise.all([this.#acks.idle(), this.#settles.idle()]);
  }

  async #ackAll(acks: readonly Ack[]): Promise<boolean[]> {
    const rows = await this.#run<{ id: string; state: string }>(ACK, ackColumns(acks));
    const states = new Map(rows.map(({ id, state }) => [id, state]));
    const others = acks.filter(({ lease }) => !states.has(lease.id));
    const repeated = others.length === 0 ? [] : await this.#run<{ id: string }>(REPEATED_ACKS, ackColumns(others));
    for (const { id } of repeated) states.set(id, 'done');
    return acks.map(({ lease }) => states.get(lease.id) === 'done');
  }

  async #settleAll(settles: readonly Settle[]): Promise<boolean[]> {
    const rows = await this.#run<{ id: string }>(SETTLE, settleColumns(settles));
    const done = new Set(rows.map(({ id }) => id));
    return settles.map(({ lease }) => done.has(lease.id));
  }

  /** It was done before, or its handler has ended the job in a transaction that is still open. The others do not wait for that. */
  async #settleLater(settle: Settle): Promise<boolean> {
    const { id, epoch } = settle.lease;
    if ((await this.#run(HELD, [[id], [epoch]])).length > 0) {
      const ended = await this.#locks.run((lockTimeout) => this.#run(SETTLE_LOCKED, [...settleColumns([settle]), lockTimeout]));
      if (ended.length > 0) return true;
    }
    return (await this.#run(REPEATED_SETTLES, [[id], [markOf(settle)]])).length > 0;
  }

  /** Several of one lease become one: an UPDATE changes a row once. */
  async #extendAll(extensions: readonly Extend[]): Promise<ExtendOutcome[]> {
    const merged = new Map<string, Extend>();
    for (const extension of extensions) {
      const key = keyOf(extension.lease);
      const before = merged.get(key);
      const log = [...(before?.log ?? []), ...(extension.log ?? [])];
      merged.set(key, { ...extension, progress: extension.progress ?? before?.progress, log });
    }
    const all = [...merged.values()];
    const rows = await this.#run<LeaseRow>(EXTEND, [
      all.map(idOf),
      all.map(({ lease }) => lease.epoch),
      all.map(({ leaseMs }) => leaseMs),
      all.map(({ progress }) => (progress === undefined ? null : encodeProgress(progress))),
      all.map(({ log }) => (log!.length === 0 ? null : JSON.stringify(lastLines(log!)))),
      LIMITS.logLines,
    ]);
    const held = new Map(rows.map((row) => [keyOf(row), row.cancel_requested]));
    const others = all.filter(({ lease }) => !held.has(keyOf(lease)));
    if (others.length > 0) {
      // Locked: the handler has ended the job, in a transaction that is still open.
      const locked = await this.#run<LeaseRow & { lasts: boolean }>(HELD, [others.map(idOf), others.map(({ lease }) => lease.epoch)]);
      for (const row of locked) if (row.lasts) held.set(keyOf(row), row.cancel_requested);
    }
    return extensions.map(({ lease }) => {
      const cancelRequested = held.get(keyOf(lease));
      if (cancelRequested === undefined) return 'lost';
      return cancelRequested ? 'cancel_requested' : 'held';
    });
  }
}

function idOf({ lease }: { readonly lease: Lease }): string {
  return lease.id;
}

function keyOf({ id, epoch }: Lease): string {
  return `${id} ${epoch}`;
}

function ackColumns(acks: readonly Ack[]): unknown[][] {
  return [acks.map(idOf), acks.map(({ lease }) => lease.epoch), acks.map(({ result }) => (result === null ? null : encodeText(result)))];
}

function settleColumns(settles: readonly Settle[]): unknown[][] {
  return [
    settles.map(idOf),
    settles.map(({ lease }) => lease.epoch),
    settles.map(({ verb }) => verb),
    settles.map(({ dead = false }) => dead),
    settles.map(({ delayMs = 0 }) => delayMs),
    settles.map(({ error }) => error?.code ?? null),
    settles.map(({ error }) => (error === undefined ? null : encodeText(error.message))),
    settles.map(({ error }) => error?.place ?? null),
    settles.map(markOf),
  ];
}

function markOf({ verb, lease, sameCall }: Settle): string {
  return createHash('sha256')
    .update(JSON.stringify([verb, lease.epoch, ...sameCall]))
    .digest('base64')
    .slice(0, 22);
}

function lastLines(lines: readonly string[]): string[] {
  return lines.slice(-LIMITS.logLines).map((line) => encodeText(line.slice(0, LIMITS.logLine).toWellFormed()));
}
