import { describe, expect, it } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { createQueue, type Queue } from 'orchd';
import { ServiceFixture } from '../harness/index.js';
import { until } from '../../libs/queue/src/worker-pool/pool.fixture.js';

const OLD_KEY = Buffer.alloc(32, 1).toString('base64');
const NEW_KEY = Buffer.alloc(32, 2).toString('base64');
const NAMES_THE_SETTING = { code: 'invalid_argument', field: 'encryptionKeys' };
const TOKEN = { worker: 'worker-0123456789abcdef', operator: 'operator-0123456789abcdef' };
const CATCHES_EVERYTHING = `export default async (job, ctx) => {
  const slow = ctx.step('slow', () => new Promise((resolve) => setTimeout(resolve, 20, ctx.epoch)));
  return Promise.all([slow.then((epoch) => (epoch === ctx.epoch ? 'ran' : 'replayed')), ctx.waitForSignal('approval').then(({ value }) => value, () => 'fallback')]);
};`;

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const services = new ServiceFixture();

async function withQueue(options: Parameters<typeof createQueue>[0], use: (queue: Queue) => Promise<void>): Promise<void> {
  const queue = await createQueue({ log, ...options });
  await use(queue).finally(() => queue.close());
}

describe.each([
  ['no keys', ['none']],
  ['a missing key', [OLD_KEY]],
])('a service with %s', (_, keys) => {
  it('costs no job of its HTTP workers, or of the threads of its remote clients', async () => {
    const dataDir = services.folder();
    const file = join(services.folder(), 'handler.mjs');
    writeFileSync(file, CATCHES_EVERYTHING);
    const handlers = { workflow: pathToFileURL(file) };
    const keyed = { storage: 'wal', dataDir, encryptionKeys: [NEW_KEY, OLD_KEY] } as const;
    await withQueue({ ...keyed, encryptionKeys: keys }, async (queue) => {
      await queue.enqueue({ id: 'signalled', type: 'workflow', maxAttempts: 1 });
      await queue.enqueue({ id: 'readable', type: 'mail', queue: 'http', payload: 'old', priority: 5 });
    });
    await withQueue(keyed, async (queue) => {
      await queue.signal('signalled', 'approval', 'yes');
      await queue.enqueue({ id: 'new', type: 'workflow', payload: 'secret', maxAttempts: 1 });
      await queue.enqueue({ id: 'unreadable', type: 'mail', queue: 'http', payload: 'secret' });
    });

    const flags = ['--role', 'api', '--api-token', `worker:work:${TOKEN.worker},operator:read+operate:${TOKEN.operator}`];
    const env = { ORCHD_ENCRYPTION_KEYS: keys.join() };
    const service = await services.start({ storage: 'wal', dataDir, flags, env });
    const claim = await fetch(`${service.url}/work/claim`, {
      method: 'POST',
      headers: { authorization: `Bearer ${TOKEN.worker}`, 'content-type': 'application/json' },
      body: JSON.stringify({ queue: 'http', limit: 2 }),
    });
    expect(await claim.json()).toMatchObject({ jobs: [{ id: 'readable', payload: 'old' }] });

    const remote = { storage: 'remote', remoteUrl: service.url } as const;
    await withQueue({ ...remote, remoteToken: TOKEN.operator }, async (operator) => {
      await expect(operator.get('new')).rejects.toMatchObject(NAMES_THE_SETTING);
      await expect(operator.result('new')).rejects.toMatchObject(NAMES_THE_SETTING);
      const released = async () => (await operator.list({ brief: true })).jobs.filter(({ releases }) => releases > 0);
      await withQueue({ ...remote, remoteToken: TOKEN.worker, handlers }, () =>
        until(async () => (await released()).length === 3, 'the releases'),
      );
      expect(await released()).toMatchObject(Array(3).fill({ attempts: 0, error: null, finishedAt: null }));
      expect((await operator.cancel('new')).state).toBe('cancelled');
    });
    await service.stop();

    await withQueue({ ...keyed, handlers }, async (queue) => {
      expect(await queue.result('signalled')).toEqual(['replayed', 'yes']);
      expect(await queue.get('unreadable')).toMatchObject({ payload: 'secret', attempts: 0 });
    });
  });
});
