import { postgres } from '@orchd/storage/postgres';
import pg from 'pg';
import { urlOf } from './sides.mjs';

const WARM_UP_MS = 1000;
const JOB = { queue: 'commits', type: 'benchmark', payload: '{}' };

/** Runs in the child. Returns an application's transactions per second. Each inserts a row, and optionally a job that a worker runs. */
export async function commits({ port, callers, runMs, jobs = false, notify }) {
  const storage = postgres({ url: urlOf(port) });
  const worker = postgres({ url: urlOf(port), notify });
  await Promise.all([storage.open(), worker.open()]);
  const clients = await Promise.all(Array.from({ length: callers }, () => connected(port)));
  await clients[0].query('CREATE TABLE IF NOT EXISTS sale (id bigserial PRIMARY KEY, text text)');
  let isOver = false;
  const waiting = (async () => {
    while (jobs && !isOver) {
      const claimed = await worker.claim({ queue: JOB.queue, limit: 1000, owner: 'bench', leaseMs: 60_000, waitMs: 1000 });
      await Promise.all(claimed.map((job) => worker.ack(job)));
    }
  })();
  let committed = 0;
  const work = async (transaction, untilMs) => {
    while (performance.now() < untilMs) {
      await transaction.query('BEGIN');
      await transaction.query('INSERT INTO sale (text) VALUES ($1)', ['a book']);
      if (jobs) await storage.enqueue([JOB], { transaction });
      await transaction.query('COMMIT');
      committed++;
    }
  };
  const all = (ms) => {
    const untilMs = performance.now() + ms;
    return Promise.all(clients.map((client) => work(client, untilMs)));
  };
  await all(WARM_UP_MS);
  committed = 0;
  const start = performance.now();
  await all(runMs);
  const rate = (committed * 1000) / (performance.now() - start);
  isOver = true;
  await Promise.all(clients.map((client) => client.end()));
  await waiting;
  await Promise.all([storage.close(), worker.close()]);
  return rate;
}

async function connected(port) {
  const client = new pg.Client({ connectionString: urlOf(port) });
  await client.connect();
  return client;
}
