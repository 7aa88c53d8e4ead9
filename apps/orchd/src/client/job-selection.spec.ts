import { expect, it, jest } from '@jest/globals';
import { ProgressBar } from '../cli/output.js';
import { listJobs } from './job-selection.js';
import { ServiceClient } from './service-client.js';

it('reports the progress of a search, even if the service reports no position', async () => {
  const update = jest.spyOn(ProgressBar.prototype, 'update').mockReturnValue();
  const service = new ServiceClient('');
  jest
    .spyOn(service, 'get')
    .mockResolvedValueOnce({ jobs: [], next_cursor: 'c', scanned_to: 0 })
    .mockResolvedValueOnce({ jobs: [{ id: 'b' }], next_cursor: 'b' })
    .mockResolvedValueOnce({ jobs: [], next_cursor: null });
  await listJobs(service, { payload: '4711' }, 50);
  expect(update.mock.calls.map(([, text]) => text)).toEqual([
    'found 0, now searching 1970-01-01T00:00:00.000Z',
    'found 1, still searching',
  ]);
});
