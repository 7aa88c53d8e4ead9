import { createStorage } from './storage.factory.js';

it.each([-1, 1.5, NaN])('rejects %d as outageWaitMs', async (outageWaitMs) => {
  await expect(createStorage({ storage: 'redis', outageWaitMs })).rejects.toMatchObject({ field: 'ORCHD_OUTAGE_WAIT_MS' });
});
