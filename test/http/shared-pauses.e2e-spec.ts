import { expect, it } from '@jest/globals';
import type { GroupListDto, JobDto, QueueDto } from '@orchd/api';
import { describeSharedServices } from '../harness/every-storage.js';
import { eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const HOUR = 3_600_000;
const orchd = new ServiceFixture();

async function queueOf(service: ServiceProcess): Promise<QueueDto | undefined> {
  return (await service.call<{ queues: QueueDto[] }>('GET', '/queues')).body.queues.find(({ queue }) => queue === 'default');
}

describeSharedServices((place) => {
  it('shows and obeys the timed pauses of another service, and resumes them', async () => {
    const [first, second] = await Promise.all([orchd.start(place()), orchd.start(place())]);
    const enqueue = async (job: object) => (await second.post<JobDto>('/jobs', { work_ms: 0, ...job })).body.id;
    const stateOf = async (id: string) => (await first.call<JobDto>('GET', `/jobs/${id}`)).body.state;
    const start = Date.now();
    await first.post(`/queues/default/pause?for_ms=${HOUR}`);
    await first.post(`/queues/default/groups/pause?key=acme&for_ms=${HOUR}`);
    const [grouped, plain] = [await enqueue({ group: { key: 'acme', limit: 1 } }), await enqueue({})];

    const queueUntil = await eventually('the pause', async () => (await queueOf(second))?.paused_until);
    const [group] = (await second.call<GroupListDto>('GET', '/queues/default/groups')).body.groups;
    expect(group).toMatchObject({ key: 'acme', hold: { reason: 'paused' } });
    for (const until of [queueUntil, group!.hold!.until!]) expect(Math.abs(until - start - HOUR)).toBeLessThan(HOUR / 10);
    expect(await stateOf(plain)).toBe('ready');

    await second.post('/queues/default/resume');
    await new JobClient(first).reached(plain, 'done');
    await eventually('the resume', async () => !(await queueOf(first))?.paused);
    expect(await stateOf(grouped)).toBe('delayed');
    await second.post('/queues/default/groups/resume?key=acme');
    await new JobClient(first).reached(grouped, 'done');
  });
});
