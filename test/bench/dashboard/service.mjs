import { createStorage } from '@orchd/storage';
import { freshFolder } from '../lib/folders.mjs';
import { startOrchd } from '../lib/processes.mjs';
import { startPostgres } from '../postgres/server.mjs';
import { urlOf } from '../postgres/sides.mjs';
import { startRedis } from '../rivals/redis-server.mjs';

const BATCH = 1000;
const DAY_MS = 86_400_000;

/** Each function resolves with one storage setting, named as the package and as the service expect it. */
const PLACES = {
  wal: async (folder) => ({ name: 'dataDir', flag: '--data-dir', value: folder }),
  async redis(folder) {
    const server = await startRedis('none', folder);
    return { name: 'redisUrl', flag: '--redis-url', value: `redis://127.0.0.1:${server.port}`, server };
  },
  async postgres(folder) {
    const server = await startPostgres(folder);
    return { name: 'postgresUrl', flag: '--postgres-url', value: urlOf(server.port), server };
  },
};

/** Calls `measure` with the URL of a service that has the given number of jobs. */
export async function withFilledService(storage, { work, jobs, progress }, measure) {
  const { folder, remove } = freshFolder(work);
  const { name, flag, value, server } = await PLACES[storage](folder);
  let service;
  try {
    progress(`${storage}: storing ${jobs} jobs`);
    await fill(await createStorage({ storage, [name]: value }), jobs);
    service = await startOrchd(['--storage', storage, flag, value, '--workers', '64', '--keep-finished', '10000']);
    return await measure(service.url);
  } finally {
    await service?.stop();
    await server?.stop();
    remove();
  }
}

/** In every ten jobs, one is dead, four wait in a paused queue, and five are due tomorrow. The first job is the only one of its type. */
async function fill(storage, jobs) {
  const job = (queue, type, delayMs = 0) => ({ queue, type, delayMs, payload: JSON.stringify({ text: 'x'.repeat(89) }) });
  const mix = (_, i) => (i % 10 === 0 ? job('mail', 'mail.send') : i % 10 < 5 ? job('reports', 'report') : job('bills', 'bill', DAY_MS));
  await storage.open();
  await storage.pause('reports');
  await storage.enqueue([job('bills', 'rare', DAY_MS)]);
  for (let stored = 0; stored < jobs; stored += BATCH) {
    await storage.enqueue(Array.from({ length: BATCH }, mix));
    const mails = await storage.claim({ queue: 'mail', limit: BATCH, owner: 'bench', leaseMs: 60_000 });
    await Promise.all(mails.map((mail, i) => storage.nack(mail, { code: 'failed', message: `SMTP 550: no user ${i}` }, { dead: true })));
  }
  await storage.close();
}
