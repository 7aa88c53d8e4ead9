// npm run bench -- instructions [--quick] [--only LOAD,...]: counts the instructions that Redis executes for a job, with callgrind.
// BENCH_BASELINE adds another built checkout of orchd. The profiles stay in reports/bench, for callgrind_annotate.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BASELINE, loadPackage, ROOT } from './lib/checkouts.mjs';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { readOptions } from './lib/options.mjs';
import { startRedis } from './lib/redis-server.mjs';
import { markdownTable } from './lib/table.mjs';

/** In each round, `width` jobs are enqueued, and as many are acknowledged and claimed. Fixed batches make the count repeatable. */
const LOADS = {
  single: { width: 1 },
  busy: { width: 16 },
  groups: { width: 16, groups: 100 },
  'single-group': { width: 1, groups: 100 },
  removed: { width: 16, options: { removeOnDone: true } },
  metadata: { width: 16, options: { meta: { tenant: 'north' } } },
  fingerprint: { width: 16, options: { fingerprint: 'abcdefgh' } },
};
const BACKLOG = 400;
const HOUR_MS = 3_600_000;
const JOB = { queue: 'default', type: 'job', payload: JSON.stringify({ to: 'ada@example.org', text: 'x'.repeat(165) }) };
const CLAIM = { queue: 'default', types: ['job'], owner: 'bench', leaseMs: HOUR_MS };

const { quick, parts } = readOptions(Object.keys(LOADS));
const work = workFolder();
const profiles = join(ROOT, 'reports/bench');
mkdirSync(profiles, { recursive: true });

/** Resolves with the instructions per job. */
async function measure({ width, groups, options }, checkout, profile) {
  const wrapper = ['valgrind', '--quiet', '--tool=callgrind', '--instr-atstart=no', `--callgrind-out-file=${profile}`];
  const { port, pid, redis, stop } = await startRedis('everysec', freshFolder(work).folder, undefined, wrapper);
  const control = (flag) => execFileSync('callgrind_control', [flag, String(pid)], { stdio: 'ignore' });
  const { RedisStorageAdapter } = await loadPackage('orchd/storage/redis', checkout);
  const storage = new RedisStorageAdapter({ url: `redis://127.0.0.1:${port}`, commandTimeoutMs: HOUR_MS });
  let sent = 0;
  const enqueue = () => storage.enqueue([{ ...JOB, ...options, ...(groups && { group: { key: `g${sent++ % groups}`, limit: 1 } }) }]);
  const halves = width === 1 ? [[]] : [[], []];
  async function exchange(held, half) {
    const acks = held.map((job) => storage.ack(job));
    [halves[half]] = await Promise.all([storage.claim({ ...CLAIM, limit: width / halves.length }), ...acks]);
  }
  async function run(jobs) {
    for (let done = 0; done < jobs; done += width) {
      await Promise.all(Array.from({ length: width }, enqueue));
      await Promise.all(halves.map(exchange));
      if (halves.flat().length !== width) throw new Error('a claim found too few jobs');
    }
  }
  try {
    // The server's timers follow real time, so they would make the count depend on the machine.
    await redis.config('SET', 'hz', '1');
    await storage.open();
    for (let i = 0; i < BACKLOG; i++) await enqueue();
    await run(160);
    const jobs = quick ? 160 : 400;
    control('--instr=on');
    await run(jobs);
    control('--dump');
    return Number(/^totals: (\d+)/m.exec(readFileSync(`${profile}.1`, 'utf8'))[1]) / jobs;
  } finally {
    await storage.close();
    await stop();
  }
}

const rows = [];
for (const load of parts) {
  const own = await measure(LOADS[load], ROOT, join(profiles, `callgrind.${load}`));
  const other = BASELINE && (await measure(LOADS[load], BASELINE, join(profiles, `callgrind.${load}.baseline`)));
  rows.push([load, shown(own, 0), ...(other ? [shown(other, 0), shown(own / other, 2)] : [])]);
  console.error(rows.at(-1).join(' '));
}
console.log(markdownTable(['load', 'instructions per job', ...(BASELINE ? ['baseline', 'ratio'] : [])], rows));
