import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

describePostgres('updating a finished child', () => {
  it('does not restore its outcome in a parent that has been emptied', async () => {
    const server = await PostgresServer.start('fsync=off');
    const adapter = new PostgresStorageAdapter({ url: server.url() });
    try {
      await adapter.open();
      const job = { queue: 'default', type: 'any', payload: '1' };
      await adapter.enqueue([
        { ...job, id: 'parent', dedupeKey: 'kept', removeOnDone: true },
        { ...job, id: 'child', parent: 'parent' },
      ]);
      await adapter.cancel('child');
      const [parent] = await adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 30_000 });
      await adapter.ack(parent!, null);
      expect(await adapter.updateJob('child', { payload: '2', priority: 6 })).toMatchObject({
        state: 'cancelled',
        payload: '2',
        priority: 6,
      });
      expect((await adapter.saved('parent', { of: 'outcomes' })).values).toEqual([]);
    } finally {
      await adapter.close();
      await server.stop();
    }
  });
});
