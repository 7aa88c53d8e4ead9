import { createStorage } from '@orchd/storage';
import { setTimeout } from 'node:timers/promises';
import { Pool } from 'undici';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { runScript, startOrchd } from '../lib/processes.mjs';
import { median } from '../lib/statistics.mjs';

const BODY = JSON.stringify({ work_ms: 0 });
const HEADERS = ['content-type', 'application/json'];
const PHASE_MS = 1500;
const WARM_UP_S = 2;
/** Bounds the run on a machine that cannot keep up with the rate. */
const MAX_IN_FLIGHT = 20_000;

export async function deploys({ work, repeats, quick, progress }) {
  const finished = quick ? 2000 : 100_000;
  const variants = {};
  for (const rate of quick ? [100] : [100, 1000, 2000]) {
    for (const who of ['owner', 'client'])
      variants[`${shown(rate, 0)} a second, the ${who} stops`] = () => deploy(work, finished, rate, who);
  }
  const runs = await inTurn(repeats, variants, progress);
  const total = (name, field) => runs[name].reduce((sum, run) => sum + run[field], 0);
  return {
    title: 'A deploy on a shared data directory',
    about:
      `Two services with \`--share-data-dir\` use a WAL that holds ${shown(finished, 0)} finished jobs. Requests to \`POST /jobs\` arrive at a ` +
      'fixed rate, after a warm-up of both services. They move to one service, and the other then gets SIGTERM. The wait of a request is ' +
      'counted from the time at which it was due, and the table has the median of the runs. The wait before the stop shows whether the machine keeps up with the rate. ' +
      `A request is skipped if ${shown(MAX_IN_FLIGHT, 0)} are unanswered, which means that the machine is too slow for the rate.`,
    columns: ['Requests', 'Longest wait before the stop (ms)', 'From the stop on (ms)', 'Sent', 'Skipped', 'Rejected', 'Jobs requeued'],
    rows: Object.keys(runs).map((name) => [
      name,
      ...['beforeMs', 'longestMs'].map((field) => shown(median(runs[name].map((run) => run[field])), 0)),
      ...['sent', 'skipped', 'rejected', 'requeued'].map((field) => shown(total(name, field), 0)),
    ]),
    runs,
  };
}

async function deploy(work, finished, rate, who) {
  const { folder, remove } = freshFolder(work);
  await fill(folder, finished);
  const flags = ['--data-dir', folder, '--share-data-dir', '--workers', '64'];
  const owner = await startOrchd(flags);
  const client = await startOrchd(flags);
  const [old, next] = who === 'owner' ? [owner, client] : [client, owner];
  for (const { url } of [next, old]) await runScript('post-client.mjs', [`${url}/jobs`, '32', '0', String(WARM_UP_S), BODY]);
  const since = Date.now();
  const load = new Load(old, rate);
  await setTimeout(PHASE_MS);
  await load.moveTo(next);
  load.longestMs = 0;
  await setTimeout(PHASE_MS);
  const beforeMs = load.longestMs;
  load.longestMs = 0;
  await old.stop();
  await setTimeout(PHASE_MS);
  await load.stop();
  await next.stop();
  const requeued = await countRequeued(folder, since);
  remove();
  return { beforeMs, longestMs: load.longestMs, sent: load.sent, skipped: load.skipped, rejected: load.rejected, requeued };
}

async function fill(dataDir, count) {
  const storage = await createStorage({ storage: 'wal', dataDir });
  await storage.open();
  for (let done = 0; done < count; done += 1000) {
    await storage.enqueue(Array(1000).fill({ queue: 'default', type: 'simulated', payload: BODY }));
    const jobs = await storage.claim({ queue: 'default', limit: 1000, owner: 'bench', leaseMs: 60_000 });
    await Promise.all(jobs.map((job) => storage.ack(job)));
  }
  await storage.close();
}

async function countRequeued(dataDir, createdFrom) {
  const storage = await createStorage({ storage: 'wal', dataDir });
  await storage.open();
  let count = 0;
  for (let cursor; cursor !== null;) {
    const page = await storage.list({ createdFrom, limit: 1000, cursor });
    count += page.jobs.filter(({ requeues }) => requeues > 0).length;
    cursor = page.nextCursor;
  }
  await storage.close();
  return count;
}

/** Sends requests at a fixed rate, however slowly they are answered. */
class Load {
  sent = 0;
  skipped = 0;
  rejected = 0;
  longestMs = 0;
  #inFlight = 0;
  #pool;
  #timer;

  constructor(server, rate) {
    this.#pool = new Pool(server.url, { connections: 256 });
    const startMs = performance.now();
    this.#timer = setInterval(() => {
      const due = ((performance.now() - startMs) * rate) / 1000;
      for (let i = this.sent + this.skipped; i < due; i++) {
        if (this.#inFlight < MAX_IN_FLIGHT) this.#send(startMs + (i * 1000) / rate);
        else this.skipped++;
      }
    }, 1);
  }

  /** Resolves when the previous server has answered its requests, as a load balancer waits for them. */
  async moveTo(server) {
    const previous = this.#pool;
    this.#pool = new Pool(server.url, { connections: 256 });
    await previous.close();
  }

  async stop() {
    clearInterval(this.#timer);
    await this.#pool.close();
  }

  /** Uses `dispatch`, which creates no stream per response, because the services need the same cores. */
  #send(dueMs) {
    this.sent++;
    this.#inFlight++;
    let status;
    const finish = () => {
      this.#inFlight--;
      if (status !== 201) this.rejected++;
      this.longestMs = Math.max(this.longestMs, performance.now() - dueMs);
    };
    const handler = {
      onRequestStart() {},
      onResponseStart: (_controller, code) => (status = code),
      onResponseEnd: finish,
      onResponseError: finish,
    };
    this.#pool.dispatch({ method: 'POST', path: '/jobs', headers: HEADERS, body: BODY }, handler);
  }
}
