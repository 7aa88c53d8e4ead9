// Adds `usage` to the servers. It takes the running fleet, and resolves with the calls and the CPU time so far. Neither needs a proxy.
import { readFileSync } from 'node:fs';
import { SERVERS } from '../ordinary/servers.mjs';

const TICK_MS = 10;
const STATEMENTS = "SELECT sum(calls)::float8 AS calls FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'";

export const STORAGES = {
  redis: { title: 'Redis', rival: 'BullMQ', start: startRedis },
  postgres: { title: 'PostgreSQL', rival: 'graphile-worker', start: startPostgres },
};

async function startRedis(folder) {
  const server = await SERVERS.redis(folder);
  const usage = async (fleet) => {
    const times = (await server.redis.info('cpu')).matchAll(/^used_cpu_(?:sys|user):([\d.]+)/gm);
    return { cpuMs: Array.from(times).reduce((sum, [, seconds]) => sum + 1000 * Number(seconds), 0), calls: await fleet.redisCommands() };
  };
  return { ...server, usage };
}

async function startPostgres(folder) {
  const server = await SERVERS.postgres(folder, ['-c', 'shared_preload_libraries=pg_stat_statements', '-c', 'max_connections=600']);
  await server.admin.query('CREATE EXTENSION pg_stat_statements');
  return { ...server, usage: async () => ({ cpuMs: cpuMsOf(server.pid), ...(await server.admin.query(STATEMENTS)).rows[0] }) };
}

/** Returns the CPU time of a process and its children, including those that have exited. */
function cpuMsOf(pid) {
  const ticksOf = (id) => readFileSync(`/proc/${id}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 15);
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g);
  try {
    return [pid, ...children].flatMap(ticksOf).reduce((sum, ticks) => sum + TICK_MS * Number(ticks), 0);
  } catch (error) {
    if (error.code !== 'ENOENT' && error.code !== 'ESRCH') throw error;
    // A child has just exited, which moved its time to the parent.
    return cpuMsOf(pid);
  }
}
