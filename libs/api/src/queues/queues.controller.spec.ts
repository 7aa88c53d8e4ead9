import { expect, it, jest } from '@jest/globals';
import { StorageAdapter } from '@orchd/storage';
import { as, startApi, TOKENS } from '../api.fixture.js';

it('confirms a pause although lists never finish and counts fail', async () => {
  const { app, call } = await startApi({ tokens: TOKENS });
  try {
    const storage = app.get(StorageAdapter);
    jest.spyOn(storage, 'list').mockReturnValue(new Promise(() => undefined));
    jest.spyOn(storage, 'queues').mockRejectedValue(new Error('the count has timed out'));
    expect(await call('POST', '/queues/mail/pause?for_ms=600000', as('operate'))).toMatchObject({ status: 200, body: { paused: true } });
    expect(await storage.isPaused('mail')).toBe(true);
  } finally {
    await app.close();
  }
});
