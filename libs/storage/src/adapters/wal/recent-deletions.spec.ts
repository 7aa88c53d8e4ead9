import { systemClock } from '../../contract/index.js';
import type { JobEntry } from '../../job-table/index.js';
import { GENERATION_SIZE, RecentDeletions } from './recent-deletions.js';

it('forgets the oldest deletions, and then covers only the jobs that were created after them', () => {
  const deletions = new RecentDeletions(systemClock);
  const add = (createdAt: number): void => deletions.add({ id: `job-${createdAt}`, createdAt } as JobEntry);
  for (let at = 1; at <= 2 * GENERATION_SIZE; at++) add(at);
  expect([deletions.has('job-1'), deletions.coversJobsSince(-Infinity)]).toEqual([true, true]);
  add(0);
  for (const at of [1, GENERATION_SIZE, GENERATION_SIZE + 1]) {
    const isKept = at > GENERATION_SIZE;
    expect([deletions.has(`job-${at}`), deletions.coversJobsSince(at)]).toEqual([isKept, isKept]);
  }
});
