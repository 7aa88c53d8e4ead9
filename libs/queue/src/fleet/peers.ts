import type { Clock, StorageAdapter } from '@orchd/storage/core';
import { silentLog } from '../logging/log.js';
import { PeriodicService } from '../time/periodic-service.js';
import type { PoolSettings } from '../worker-pool/pool-options.js';
import { readProcesses, type FleetProcess } from './process.js';
import { ORDERS_CHANNEL, PEER_JOINED } from './records.js';
import type { Peers } from '../worker-pool/claim/turns.js';

/** The interval doubles after each count. It grows with a large fleet, so that the bytes that a process reads per second do not. */
const INTERVAL = { firstMs: 1000, maxMs: 30_000, perProcessMs: 2000 };

export interface PeerPool {
  types(): readonly string[];
  setPeers(queue: string, peers: Peers): void;
}

/** Counts the peers of each queue: the other live processes with workers for it and with all job types of this process (ADR 0074). */
export class PeerCount extends PeriodicService {
  protected readonly name = 'peers';
  #intervalMs = INTERVAL.firstMs;
  #hasCounted = false;
  #hasLoneQueue = true;

  constructor(
    private readonly settings: PoolSettings,
    clock: Clock,
    private readonly storage: StorageAdapter,
    private readonly pool: PeerPool,
  ) {
    // A failed read keeps the last count, and the heartbeat reports the outage.
    super({ clock, log: silentLog, random: settings.random });
  }

  /** Call this when another process has announced itself. */
  joined(): void {
    if (this.#hasLoneQueue) this.hasten();
  }

  protected intervalMs(): number {
    return this.#intervalMs;
  }

  protected async tick(signal: AbortSignal): Promise<void> {
    const processes = await readProcesses(this.storage);
    if (signal.aborted) return;
    const { owner, queues } = this.settings;
    const types = this.pool.types();
    const able = processes.filter((other) => other.id !== owner && other.state === 'alive' && runsAll(other, types));
    const startedAt = processes.find(({ id }) => id === owner)?.startedAt ?? Infinity;
    let isFirstPeer = false;
    this.#hasLoneQueue = false;
    for (const queue of queues.keys()) {
      const peers = able.filter((other) => (other.queues[queue]?.workers ?? 0) > 0);
      const equal = peers.filter((peer) => peer.types?.length === types.length);
      this.pool.setPeers(queue, { all: peers.length, equal: equal.length });
      this.#hasLoneQueue ||= peers.length === 0;
      isFirstPeer ||= peers.filter((peer) => peer.startedAt <= startedAt).length === 1;
    }
    this.#intervalMs = Math.min(2 * this.#intervalMs, Math.max(INTERVAL.maxMs, INTERVAL.perProcessMs * processes.length));
    if (this.#hasCounted) return;
    this.#hasCounted = true;
    // The process that has been alone would take whole bursts until its next count.
    if (isFirstPeer) await this.storage.broadcast(ORDERS_CHANNEL, PEER_JOINED);
  }
}

function runsAll(process: FleetProcess, types: readonly string[]): boolean {
  const known = new Set<unknown>(Array.isArray(process.types) ? process.types : []);
  return types.every((type) => known.has(type));
}
