// npm run bench -- heap [--quick]: runs two million jobs on PostgreSQL in one process, and prints its heap after each twentieth of them.
// docs/bench/backlog.md has the figures.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createQueue } from 'orchd';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { startPostgres, urlOf } from './lib/postgres-server.mjs';

const BATCH = Array.from({ length: 1000 }, (_, order) => ({ type: 'order', payload: { order } }));

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc');
const total = readOptions([]).quick ? 20_000 : 2_000_000;
const postgres = await startPostgres(freshFolder(workFolder()).folder);
const queue = await createQueue({ storage: 'postgres', postgresUrl: urlOf(postgres.port), workers: 250, handlers: { order: () => 'ok' } });
try {
  for (let jobs = BATCH.length; jobs <= total; jobs += BATCH.length) {
    const stored = await queue.enqueueMany(BATCH);
    await queue.waitFor(stored.at(-1).id, { timeoutMs: 600_000 });
    if (jobs % (total / 20) > 0) continue;
    collectGarbage();
    console.log(`${jobs} jobs, ${Math.round(process.uptime())} s: ${(process.memoryUsage().heapUsed / 2 ** 20).toFixed(2)} MiB`);
  }
} finally {
  await queue.close();
  await postgres.stop();
}
