import { performance } from 'node:perf_hooks';
import type { OnApplicationShutdown, OnModuleDestroy } from '@nestjs/common';
import type { ManualClock } from '@orchd/storage/testing';
import { clearInterval, setInterval } from '../real-timers.js';

const TICK_MS = 5;

/**
 * Advances the manual clock in real time while the application closes. Otherwise the grace period of a handler that never returns would
 * never expire.
 */
export class ClosingClock implements OnModuleDestroy, OnApplicationShutdown {
  #timer: NodeJS.Timeout | undefined;

  constructor(private readonly clock: ManualClock) {}

  onModuleDestroy(): void {
    let atMs = performance.now();
    this.#timer = setInterval(() => {
      const ms = Math.floor(performance.now() - atMs);
      atMs += ms;
      this.clock.advance(ms);
    }, TICK_MS);
  }

  onApplicationShutdown(): void {
    clearInterval(this.#timer);
  }
}
