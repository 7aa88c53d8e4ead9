import { toTimelineDto } from './job-responses.js';
import { entryText } from '../display/index.js';

it.each([
  [{ stoppedBy: 'shutdown', interrupted: true }, 'interrupted by a shutdown of web-1'],
  [{ stoppedBy: 'outage' }, 'stopped by an outage: web-1 could not reach the storage'],
] as const)('describes a run with %j', (stop, what) => {
  const run = { kind: 'attempt', status: 'cancelled', attempt: 1, startedAt: 1, finishedAt: 2, place: 'web-1', ...stop } as const;
  const [entry] = toTimelineDto({ entries: [run] }, () => undefined, false).entries;
  expect(entryText(entry!)).toMatchObject({ title: 'Attempt 1', what });
});
