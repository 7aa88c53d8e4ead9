import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { poolSettings } from '../pool-options.js';
import { ClaimPacer, type ClaimPlan } from './claim-pacer.js';

it('logs no recovery when a long poll from before the failure expires', () => {
  const clock = new ManualClock();
  const warnings: string[] = [];
  const log = { debug: () => undefined, error: () => undefined, warn: (line: string) => warnings.push(line) };
  const capacity = { idle: () => 1, room: () => 1, ahead: () => 0, hasRoomFor: () => true };
  const pacer = new ClaimPacer(new MemoryStorageAdapter(), poolSettings({ clock, log }), 'mail', capacity, () => undefined);
  function pollFor(waitMs: number): ClaimPlan {
    const sentAtMs = clock.monoMs();
    clock.advance(waitMs);
    return { limit: 1, types: ['send'], waitMs, sentAtMs, signal: new AbortController().signal };
  }

  const earlier = pollFor(1000);
  pacer.failed(pollFor(0), new Error('down'));
  pacer.answered(earlier, 0);
  expect(warnings).toEqual([expect.stringContaining('cannot claim')]);
  pacer.answered(pollFor(1000), 0);
  expect(warnings.slice(1)).toEqual([expect.stringContaining('succeeding again')]);
});
