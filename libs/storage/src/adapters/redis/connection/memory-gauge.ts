import type { Clock, StorageHealth } from '../../../contract/index.js';
import { infoFields, type CommandCaller } from './server-facts.js';

/** Tracks the used share of `maxmemory`. It has no timer, because the calls that count and prune jobs refresh it. */
export class MemoryGauge {
  health: Pick<StorageHealth, 'figures' | 'evictionPolicy'> = { figures: {} };
  #readAtMs = -Infinity;

  constructor(
    private readonly server: CommandCaller,
    private readonly clock: Clock,
  ) {}

  /** Redis replies in order, so the figures are up to date when the caller's next command returns. That command also reports any failure. */
  refresh(maxAgeMs: number): void {
    if (this.clock.monoMs() - this.#readAtMs < maxAgeMs) return;
    this.#readAtMs = this.clock.monoMs();
    this.#read().catch(() => undefined);
  }

  async #read(): Promise<void> {
    const field = infoFields(String(await this.server.call('info', 'memory')));
    // Redis does not count the buffers of replicas and of the append-only file toward its limit.
    const ratio = (Number(field('used_memory')) - Number(field('mem_not_counted_for_evict'))) / Number(field('maxmemory'));
    const policy = field('maxmemory_policy');
    const evicts = policy !== '' && policy !== 'noeviction';
    this.health = Number.isFinite(ratio)
      ? { figures: { memoryUsedRatio: ratio }, ...(evicts && { evictionPolicy: policy }) }
      : { figures: {} };
  }
}
