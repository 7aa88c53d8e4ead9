import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

/**
 * Returns how much of the heap can hold long-lived objects, such as jobs. V8 reports only a limit that includes the young generation, which
 * can be larger than a small old one.
 */
export function oldGenerationBytes(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ').replaceAll('_', '-');
  const last = (flag: string): number => Number(new RegExp(`.*${flag}[= ]([\\d.]+)`, 's').exec(flags)?.[1]);
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory?.() || Infinity);
  const requested = (last('--max-old-space-size-percentage') / 100) * memoryBytes || last('--max-old-space-size') * 2 ** 20 || Infinity;
  return Math.min(getHeapStatistics().heap_size_limit, requested);
}
