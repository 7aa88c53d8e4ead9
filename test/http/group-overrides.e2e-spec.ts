import { expect, it, jest } from '@jest/globals';
import type { GroupListDto } from 'orchd/api';
import { describeSharedServices } from '../harness/every-storage.js';
import { eventually, JobClient, ServiceFixture } from '../harness/index.js';

jest.setTimeout(180_000);

const orchd = new ServiceFixture();
const IDS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

describeSharedServices((place) => {
  it('runs jobs under the override that another process sets, changes and removes', async () => {
    const { storage, flags = [] } = place();
    const api = await orchd.start({ storage, flags: [...flags, '--role', 'api'] });
    const worker = await orchd.start({ storage, flags: [...flags, '--workers', '8'] });
    const override = async (method: 'PUT' | 'DELETE', json?: object): Promise<void> => {
      expect((await api.call(method, '/queues/default/groups/override?key=acme', { json })).status).toBe(200);
    };
    const cancel = async (...ids: string[]): Promise<void> => {
      for (const id of ids) await api.post(`/jobs/${id}/cancel`);
      for (const id of ids) await new JobClient(api).reached(id, 'cancelled');
    };
    /** Waits until the worker runs these jobs, and resolves with its report on the group. */
    const whenRunning = async (...ids: string[]) => {
      for (const id of ids) await new JobClient(worker).reached(id, 'active');
      return eventually(`${ids.length} jobs hold a slot`, async () => {
        const [group] = (await worker.call<GroupListDto>('GET', '/queues/default/groups?key=acme')).body.groups;
        return group?.slots === ids.length && { limit: group.limit, waiting: group.waiting, override: group.override };
      });
    };

    await api.post('/jobs/batch', { jobs: IDS.map((id) => ({ id, work_ms: 3_600_000, group: { key: 'acme', limit: 2 } })) });
    expect(await whenRunning('a', 'b')).toEqual({ limit: 2, waiting: 6 });

    await override('PUT', { limit: 4 });
    expect(await whenRunning('a', 'b', 'c', 'd')).toEqual({ limit: 4, waiting: 4, override: { limit: 4 } });

    await override('PUT', { limit: 1 });
    expect(await whenRunning('a', 'b', 'c', 'd')).toEqual({ limit: 1, waiting: 4, override: { limit: 1 } });
    expect((await orchd.command(worker, 'groups', 'list', 'default')).stdout).toMatch(/^acme .* 4 +its limit of 1 \(override\)/m);
    await cancel('a', 'b', 'c', 'd');
    expect(await whenRunning('e')).toEqual({ limit: 1, waiting: 3, override: { limit: 1 } });

    await override('DELETE');
    expect(await whenRunning('e', 'f')).toEqual({ limit: 2, waiting: 2 });
  });
});
