// Compares the speed of enqueueing and of working with a small and with a large backlog.
import pg from 'pg';
import { SIDES } from './sides.mjs';
import { withStorage } from './servers.mjs';

const CONTENDERS = { wal: [], redis: ['orchd', 'bullmq'], postgres: ['orchd on PostgreSQL', 'pg-boss', 'graphile-worker'] };
const MEASURED_JOBS = 2000;
const WORKERS = 16;

async function jobsPerSecond(run) {
  const startedMs = performance.now();
  await run();
  return Math.round((1000 * MEASURED_JOBS) / (performance.now() - startedMs));
}

async function measure(name, { postgresUrl }, server, backlog) {
  await server.empty();
  const side = await SIDES[name](server.port);
  await side.preload(backlog);
  if (postgresUrl) {
    // Otherwise, the plans would depend on when autovacuum last ran.
    const pool = new pg.Pool({ connectionString: postgresUrl });
    await pool.query('VACUUM ANALYZE').finally(() => pool.end());
  }
  const enqueued = await jobsPerSecond(async () => {
    for (let i = 0; i < MEASURED_JOBS; i++) await side.enqueue();
  });
  let started = 0;
  const worked = await jobsPerSecond(
    () => new Promise((resolve) => side.wait(WORKERS, () => (++started === MEASURED_JOBS ? resolve() : undefined))),
  );
  await side.close();
  return `${name}, ${backlog} waiting: ${enqueued} enqueues/s, ${worked} jobs/s`;
}

export function rivals(storage, work, quick) {
  return withStorage(storage, work, async (settings, server) => {
    for (const name of CONTENDERS[storage]) {
      // The first run warms up the code.
      await measure(name, settings, server, 0);
      for (const backlog of [2000, quick ? 5000 : 200_000]) console.log(await measure(name, settings, server, backlog));
    }
  });
}
