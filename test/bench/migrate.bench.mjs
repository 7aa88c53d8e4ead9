// npm run bench -- migrate [--quick] [--only 100000,1000000]: moves jobs through all storages, and prints the time and the peak memory of each
// `orchd migrate`. docs/bench/README.md has the figures.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { createStorage } from 'orchd/storage';
import { startStorages } from './lib/storages.mjs';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';

const ORCHD = new URL('../../dist/service/main.js', import.meta.url).pathname;
const PRINT_PEAK = `data:text/javascript,process.on('exit', () => console.log(process.resourceUsage().maxRSS))`;
const JOB = { queue: 'default', type: 'order', payload: JSON.stringify('x'.repeat(198)) };

/** In each thousand jobs, 600 are ready, 100 are delayed, 200 are done, and 100 have saved a step and wait for a signal. */
async function fill(dataDir, count) {
  const storage = await createStorage({ storage: 'wal', dataDir });
  await storage.open();
  for (let made = 0; made < count; made += 1000) {
    await storage.enqueue(Array.from({ length: 1000 }, (_, i) => ({ ...JOB, delayMs: i < 100 ? 86_400_000 : 0 })));
    const jobs = await storage.claim({ queue: 'default', limit: 300, owner: 'bench', leaseMs: 60_000 });
    const wait = (job) => storage.save(job, 'step:charge', '1').then(() => storage.release(job, { forSignal: { name: 'go', seen: 0 } }));
    await Promise.all(jobs.map((job, i) => (i < 100 ? wait(job) : storage.ack(job, 'null'))));
  }
  await storage.close();
}

const { quick, parts } = readOptions(['100000', '1000000']);
const work = workFolder();
const storages = await startStorages(work);
try {
  for (const count of quick ? [5000] : parts.map(Number)) {
    const { redisUrl } = await storages.empty('Redis');
    const { postgresUrl } = await storages.empty('PostgreSQL');
    const [first, last] = [freshFolder(work), freshFolder(work)];
    await fill(first.folder, count);
    const route = [`wal:${first.folder}`, redisUrl, postgresUrl, `${redisUrl}/1`, `wal:${last.folder}`];
    for (const [i, to] of route.slice(1).entries()) {
      const startedMs = performance.now();
      const args = ['--import', PRINT_PEAK, ORCHD, 'migrate', '--from', route[i], '--to', to];
      const [summary, peakKiB] = (await promisify(execFile)(process.execPath, args)).stdout.split('\n');
      if (!summary.includes(` ${count} moved`)) throw new Error(summary);
      const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
      console.log(`${count} jobs, ${route[i].split(':')[0]} to ${to.split(':')[0]}: ${seconds} s, ${Math.round(peakKiB / 1024)} MiB`);
    }
    for (const log of [first, last]) log.remove();
  }
} finally {
  await storages.stop();
}
