import { expect, it } from '@jest/globals';
import type { Job } from '@orchd/queue';
import { searchJobs, textFilter } from './job-search.js';

const job = (id: string, message: string) => ({ id, type: 'mail.send', error: { code: 'failed', message, at: 0 } }) as Job;

it('searches type, ID and error, ignores case, and treats … as a wildcard', () => {
  const one = job('a-77', 'User 12 of ACME is gone\n  at send');
  for (const text of ['MAIL.', 'a-77', 'user … gone', 'acme', '…']) expect([text, textFilter(text)(one)]).toEqual([text, true]);
  for (const text of ['user 13', 'gone … user', 'a-78']) expect([text, textFilter(text)(one)]).toEqual([text, false]);
});

it('returns consecutive pages that contain each job once', async () => {
  const all = Array.from({ length: 2500 }, (_, i) => job(`j${String(i).padStart(5, '0')}`, i % 5 === 0 ? 'timeout' : 'refused'));
  const list = ({ cursor = '', limit = 100 }) => {
    const rest = all.filter(({ id }) => id > cursor);
    return Promise.resolve({ jobs: rest.slice(0, limit), nextCursor: rest.length > limit ? rest[limit - 1]!.id : null });
  };
  const found: string[] = [];
  let cursor: string | null | undefined;
  while (cursor !== null) {
    const page = await searchJobs({ list }, { limit: 70, ...(cursor && { cursor }) }, textFilter('timeout'));
    expect(page.jobs.length).toBeLessThanOrEqual(70);
    found.push(...page.jobs.map(({ id }) => id));
    cursor = page.nextCursor;
  }
  expect(found).toEqual(all.filter((_, i) => i % 5 === 0).map(({ id }) => id));
});
