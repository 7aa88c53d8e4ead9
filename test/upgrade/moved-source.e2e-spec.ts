import { expect, it } from '@jest/globals';
import { migrate, unmark } from '../../libs/storage/src/migration.js';
import { describePlaces, KINDS } from '../../libs/storage/src/moving/places.fixture.js';
import { describeWith, eventually } from '../harness/index.js';
import { historyUpTo, importRelease } from '../harness/releases.js';

const JOB = { id: 'order', queue: 'default', type: 't', payload: '{}' };

describeWith([historyUpTo('0.5.0')], 'Version 0.5.0', () => {
  describePlaces('and a migration', (places) => {
    it.each(KINDS)(
      'blocks a move from %s while it runs, reads the target, and starts on the source only if it is unmarked',
      async (kind) => {
        const { createStorage } = await importRelease('0.5.0');
        const [from, to] = [places.empty(kind), places.empty(kind)];
        const old = await places.open({ adapter: await createStorage(from) });
        await old.enqueue([JOB]);
        await expect(migrate({ from, to })).rejects.toMatchObject({ code: 'storage_locked' });
        await old.close();

        await migrate({ from, to });
        await expect(places.open({ adapter: await createStorage(from) })).rejects.toThrow(/MIGRATED|(format|version) 100\d/);
        await unmark({ from, force: true });
        for (const place of [from, to])
          expect(await (await places.open({ adapter: await createStorage(place) })).get('order')).toMatchObject(JOB);
      },
    );

    it.each(['redis', 'postgres'] as const)('stops accepting jobs if %s is marked while it runs', async (kind) => {
      const { createStorage } = await importRelease('0.5.0');
      const from = places.empty(kind);
      const old = await places.open({ adapter: await createStorage({ ...from, outageWaitMs: 0 }) });
      await migrate({ from, to: places.empty('wal'), force: true });
      await eventually('the process to notice the marker', async () => !(await old.checkHealth()).writable);
      await expect(old.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    });
  });
});
