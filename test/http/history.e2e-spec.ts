import { expect, it, jest } from '@jest/globals';
import { createStorage } from '@orchd/storage';
import { createQueue } from 'orchd';
import type { ActivityDto } from 'orchd/api';
import { describeServices } from '../harness/every-storage.js';
import { ServiceFixture, type ServiceProcess } from '../harness/index.js';

jest.setTimeout(180_000);

const orchd = new ServiceFixture();
const TOKEN = 'worker-0123456789abcdef';
const FLAGS = ['--role', 'api', '--remote-types', 'mail', '--api-token', `worker:work+enqueue+read:${TOKEN}`];

const activity = ({ url }: ServiceProcess, query: string): Promise<Response> =>
  fetch(`${url}/activity?${query}`, { headers: { authorization: `Bearer ${TOKEN}` } });

/** A remote worker runs one job now, and reports five that it ran ten minutes ago. */
async function work({ url }: ServiceProcess): Promise<void> {
  const settings = { storage: 'remote', remoteUrl: url, remoteToken: TOKEN } as const;
  const storage = await createStorage(settings);
  await storage.open();
  const minute = Math.floor(Date.now() / 60_000) - 10;
  const rows = [{ queue: 'default', type: 'mail', done: 5, failed: 0, died: 0, longestWaitMs: 0, runs: { 3: 5 } }];
  const name = `${String(minute).padStart(10, '0')}.earlier.0`;
  await storage.changeRecord({ kind: 'figures', name, text: JSON.stringify({ minute, hasWorkers: true, rows }), ttlMs: 3_000_000 });
  await storage.close();
  const queue = await createQueue({ ...settings, handlers: { mail: () => 'sent' } });
  await queue.enqueueAndWait({ type: 'mail', payload: null }).finally(() => queue.close());
}

async function expectHistory(service: ServiceProcess): Promise<void> {
  for (const range of ['day', 'week']) {
    const { done, starts } = (await (await activity(service, `range=${range}&type=mail`)).json()) as ActivityDto;
    expect([done, starts].map((series) => series.reduce((a, b) => a + b))).toEqual([6, 1]);
  }
}

describeServices((place) => {
  it('keeps the figures of a remote worker across a restart and a kill', async () => {
    const { flags = [], storage } = place();
    const options = { storage, dataDir: orchd.folder(), flags: [...flags, ...FLAGS] };
    const first = await orchd.start(options);
    await work(first);
    await expectHistory(first);
    await first.stop();
    await (await orchd.start(options)).kill();
    await expectHistory(await orchd.start(options));
  });
});

it('moves the history to another storage, and rejects an unknown range', async () => {
  const [from, to] = [orchd.folder(), orchd.folder()];
  const source = await orchd.start({ storage: 'wal', dataDir: from, flags: FLAGS });
  await work(source);
  expect(await (await activity(source, 'range=year')).json()).toMatchObject({ fields: { range: expect.any(String) } });
  await source.stop();
  expect(await orchd.launchBare({ flags: ['migrate', '--from', `wal:${from}`, '--to', `wal:${to}`] }).exited).toMatchObject({ code: 0 });
  await expectHistory(await orchd.start({ storage: 'wal', dataDir: to, flags: FLAGS }));
});
