import { expect, it } from '@jest/globals';
import { createQueue } from '@orchd/queue/standalone';
import { HttpHandler } from './http.handler.js';

const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

it('does not count the death of a job with an invalid payload as deliberate', async () => {
  const handler = new HttpHandler([]);
  const queue = await createQueue({ storage: 'memory', log, handlers: { http: handler.handle.bind(handler) } });
  try {
    const dead = new Promise((resolve) => queue.on('dead', resolve));
    await queue.enqueue({ type: 'http', payload: {} });
    await dead;
    expect(await queue.fleet.endings()).toMatchObject({ died: 1, discarded: 0 });
  } finally {
    await queue.close();
  }
});
