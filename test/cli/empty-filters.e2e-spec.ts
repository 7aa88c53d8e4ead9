// An unset shell variable makes a filter empty. It must never select the jobs that have nothing to do with that filter.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { createQueue, type Queue } from 'orchd';
import { ServiceFixture, type ServiceProcess } from '../harness/index.js';

let service: ServiceProcess;
let queue: Queue;
// This hook must run before the fixture's, which kills the service.
afterAll(() => queue.close());
const orchd = new ServiceFixture('file');

beforeAll(async () => {
  service = await orchd.start({ flags: ['--remote-types', 'mail'] });
  queue = await createQueue({ storage: 'remote', remoteUrl: service.url });
});

it.each<[parameter: string, option: string, flag: string | null]>([
  ['error', 'error', '--error'],
  ['cause', 'cause', '--cause'],
  ['queue', 'queue', '--queue'],
  ['type', 'type', '--type'],
  ['text', 'text', '--text'],
  ['meta', 'meta', '--meta'],
  ['group', 'group', '--group'],
  ['unique_key', 'uniqueKey', '--unique'],
  ['dedupe_key', 'dedupeKey', '--key'],
  ['parent', 'parent', '--parent'],
  ['created_from', 'createdFrom', '--from'],
  ['created_before', 'createdBefore', '--before'],
  ['state', 'states', '--state'],
  ['older_than_ms', 'olderThanMs', '--older-than'],
  ['waits_for', 'waitsFor', null],
  ['retrying', 'retrying', null],
])('an empty %s deletes and cancels nothing', async (parameter, option, flag) => {
  const healthy = await queue.enqueueMany([0, 3_600_000].map((delayMs) => ({ type: 'mail', delayMs })));
  for (const action of ['cancel', 'delete'] as const) {
    await service.post(`/bulk/${action}?${parameter}=`);
    await queue.bulk(action, { [option]: '' }).catch((error: unknown) => expect(error).toMatchObject({ code: 'invalid_argument' }));
  }
  if (flag) await orchd.launchBare({ flags: ['jobs', 'cancel', '--all', flag, '', '--url', service.url] }).exited;
  expect(await Promise.all(healthy.map(({ id }) => queue.get(id)))).toMatchObject([{ state: 'ready' }, { state: 'delayed' }]);
});

it('no pattern of an error matches a job without one, but an empty pattern matches an empty message', async () => {
  const [blank] = await queue.enqueueMany([1, 2].map(() => ({ type: 'mail', queue: 'blank' })));
  const [{ id, epoch }] = (await service.post<{ jobs: [{ id: string; epoch: number }] }>('/work/claim', { queue: 'blank' })).body.jobs;
  await service.post('/work/nack', { id, epoch, message: '\nInvalid query', dead: true });
  for (const error of ['', '…']) expect((await queue.search({ error })).jobs).toMatchObject([{ id: blank!.id }]);
  expect(await queue.bulk('delete', { exceptErrors: [''] })).toMatchObject({ count: 0 });
});
