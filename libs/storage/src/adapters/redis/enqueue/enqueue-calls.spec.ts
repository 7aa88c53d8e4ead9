import type { NewJob } from '../../../contract/index.js';
import { checkNewJob } from '../../../contract/checks/new-job.js';
import { encodePlain } from './enqueue-calls.js';
import type { JobOptions } from '../schema/format.js';

const PLAIN: NewJob = { queue: 'default', type: 'mail', payload: '{}' };

/** The type makes this table fail to compile when `NewJob` gains a field. */
const OTHER_FIELDS: Required<Omit<NewJob, keyof JobOptions | 'payload' | 'meta'>> = {
  id: 'given',
  removeOnDone: true,
  removeOnDead: true,
  delayMs: 1,
  runAt: 1,
  dedupeKey: 'key',
  fingerprint: 'print',
  group: { key: 'acme', limit: 1 },
  unique: { key: 'key' },
  parent: 'parent',
  forChildren: true,
};

describe('the enqueue fast path', () => {
  it('takes a job that has only options, a payload and metadata', () => {
    const job = checkNewJob({ ...PLAIN, priority: 9, meta: { tenant: 'acme' } });
    expect(encodePlain([[job]])).toEqual(['default mail 9 5 10 0 10 60000', 'default', '9', '1', job.id, '{}', '{"tenant":"acme"}']);
  });

  it.each(Object.entries(OTHER_FIELDS))('does not take a job with %s, which it would not store', (name, value) => {
    expect(encodePlain([[checkNewJob(PLAIN)], [checkNewJob({ ...PLAIN, [name]: value })]])).toBeNull();
  });
});
