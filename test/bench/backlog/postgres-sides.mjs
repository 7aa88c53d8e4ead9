import { Logger, makeWorkerUtils, run } from 'graphile-worker';
import pg from 'pg';
import { PgBoss } from 'pg-boss';
import { urlOf } from '../lib/postgres-server.mjs';

const TASK = 'benchmark';
const BATCH = 1000;
const PAYLOAD = { text: 'x'.repeat(89) };
/** graphile-worker would otherwise log every job. */
const SILENT = new Logger(() => () => undefined);

/** The queues that support only PostgreSQL. ./sides.mjs describes the interface. */
export const POSTGRES_SIDES = {
  'pg-boss': openPgBoss,
  'graphile-worker': openGraphile,
};

const inBatches = async (jobs, send) => {
  for (let n = 0; n < jobs; n += BATCH) await send(Math.min(BATCH, jobs - n));
};

async function openPgBoss(port) {
  const boss = new PgBoss({ connectionString: urlOf(port), useListenNotify: true });
  boss.on('error', console.error);
  await boss.start();
  await boss.createQueue(TASK, { notify: true });
  const work = (inFlight, handled) =>
    boss.work(TASK, { batchSize: inFlight, burstWhenBatchFull: true }, async (jobs) => {
      await Promise.all(jobs.map(() => handled()));
    });
  return {
    enqueue: () => boss.send(TASK, PAYLOAD),
    preload: (jobs) =>
      inBatches(jobs, (size) =>
        boss.insert(
          TASK,
          Array.from({ length: size }, () => ({ data: PAYLOAD })),
        ),
      ),
    wait: (inFlight, begun) => void work(inFlight, begun ?? (() => {})),
    close: () => boss.stop({ graceful: true, timeout: 5000 }),
  };
}

/** graphile-worker leaves its own pools without a listener while they close, so dropping the database could crash the benchmark. */
function openPool(port) {
  const ignore = () => undefined;
  return new pg.Pool({ connectionString: urlOf(port) }).on('error', ignore).on('connect', (client) => client.on('error', ignore));
}

async function openGraphile(port) {
  const pools = [openPool(port), openPool(port)];
  const utils = await makeWorkerUtils({ pgPool: pools[0], logger: SILENT });
  await utils.migrate();
  let runner;
  const work = async (concurrency, handled) => {
    const taskList = { [TASK]: async () => handled() };
    runner = await run({ pgPool: pools[1], concurrency, noHandleSignals: true, taskList, logger: SILENT });
  };
  return {
    enqueue: () => utils.addJob(TASK, PAYLOAD),
    preload: (jobs) =>
      inBatches(jobs, (size) => utils.addJobs(Array.from({ length: size }, () => ({ identifier: TASK, payload: PAYLOAD })))),
    wait: (inFlight, begun) => void work(inFlight, begun ?? (() => {})),
    async close() {
      await runner?.stop();
      await utils.release();
      await Promise.all(pools.map((pool) => pool.end()));
    },
  };
}
