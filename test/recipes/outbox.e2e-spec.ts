import { afterEach, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { transformSync } from '@swc/core';
import * as crypto from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import * as timers from 'node:timers/promises';
import * as orchd from 'orchd';
import { DataSource, type EntityManager } from 'typeorm';
import { z } from 'zod';
import { silentLog as log } from '../../libs/queue/src/logging/log.js';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually, freePort, ServiceFixture } from '../harness/index.js';
import { MARIADB, startMariaDb } from '../harness/mariadb.js';

jest.setTimeout(300_000);

interface Target {
  enqueue: (request: orchd.JobRequest) => Promise<unknown>;
}
interface Recipe {
  enqueueOnCommit: (manager: EntityManager, request: orchd.JobRequest) => Promise<void>;
  relay: (db: DataSource, queue: Target, signal: AbortSignal) => Promise<void>;
}

const guide = new Guide('guides/outbox.md');
const range = (length: number) => Array.from({ length }, (_, i) => i);
const ship = (payload: unknown) => ({ type: 'order.ship', payload });

describeWith([MARIADB], 'the outbox recipe on MariaDB', () => {
  const processes = new ServiceFixture('file');
  const cleanUps: (() => Promise<unknown>)[] = [];
  const errors: unknown[] = [];
  let connection: Awaited<ReturnType<typeof startMariaDb>>;
  let db: DataSource;
  let recipe: Recipe;

  beforeAll(async () => {
    connection = await startMariaDb(processes);
    const console = { error: (...args: unknown[]) => errors.push(args.at(-1)) };
    recipe = await guide.block(0, { orchd, 'node:crypto': crypto, 'node:timers/promises': timers }, { console });
  });
  beforeEach(async () => {
    errors.length = 0;
    db = await new DataSource(connection).initialize();
    await db.query('DROP TABLE IF EXISTS job_outbox, orders');
    await db.query('CREATE TABLE orders (id INT PRIMARY KEY)');
    await db.query(guide.source(0, 'sql'));
  });
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
    await db.destroy();
  });

  const rows = () => db.query<unknown[]>('SELECT id FROM job_outbox');
  const untilRows = (count: number) => eventually(`${count} rows in the outbox`, async () => (await rows()).length === count);
  const payloads = async (queue: orchd.Queue) => (await queue.list({ limit: 1000 })).jobs.map(({ payload }) => payload);
  const commit = (...requests: orchd.JobRequest[]) =>
    db.transaction(async (manager) => {
      for (const request of requests) await recipe.enqueueOnCommit(manager, request);
    });

  async function open(options: Parameters<typeof orchd.createQueue>[0] = {}): Promise<orchd.Queue> {
    const queue = await orchd.createQueue({ storage: 'memory', log, ...options });
    cleanUps.push(() => queue.close());
    return queue;
  }

  function startRelay(queue: Target): void {
    const stop = new AbortController();
    const relaying = recipe.relay(db, queue, stop.signal);
    cleanUps.push(() => {
      stop.abort();
      return relaying;
    });
  }

  /** Starts a relay that blocks after its first enqueue, and resolves with a function that resumes it. */
  async function startBlockedRelay(queue: orchd.Queue): Promise<() => Promise<unknown>> {
    const gate = new EventTarget();
    const opened = once(gate, 'open');
    const resume = () => {
      gate.dispatchEvent(new Event('open'));
      return opened;
    };
    startRelay({ enqueue: (request) => queue.enqueue(request).then(() => opened) });
    cleanUps.push(resume);
    await eventually('the first job', async () => (await payloads(queue)).length === 1);
    return resume;
  }

  /** Runs the recipe, followed by `main`, in another process. */
  function launch(dataDir: string, main: string) {
    const source = `${guide.source()}
      const db = await new (await import('typeorm')).DataSource(${JSON.stringify(connection)}).initialize();
      const queue = await (await import('orchd')).createQueue(${JSON.stringify({ dataDir })});
      ${main}`;
    const { code } = transformSync(source, { swcrc: false, jsc: { parser: { syntax: 'typescript' }, target: 'es2022' } });
    const cwd = join(import.meta.dirname, '../..');
    return processes.launchBare({ command: [process.execPath, '--input-type=module'], flags: ['-e', code], cwd });
  }

  it('enqueues committed requests, but not those of open or rolled back transactions', async () => {
    const queue = await open();
    startRelay(queue);
    const failing = db.transaction(async (manager) => {
      await recipe.enqueueOnCommit(manager, ship('rolled back'));
      await commit(ship("it's a 📦"));
      await untilRows(0);
      throw new Error('out of stock');
    });
    await expect(failing).rejects.toThrow('out of stock');
    await commit(ship('later'));
    await untilRows(0);
    expect(await payloads(queue)).toEqual(["it's a 📦", 'later']);
  });

  it('keeps the job of the example if its process is killed after the commit', async () => {
    const dataDir = processes.folder();
    const app = launch(dataDir, `${guide.source(0, 'js')} process.kill(process.pid, 'SIGKILL');`);
    expect(await app.exited).toMatchObject({ signal: 'SIGKILL' });
    const queue = await open({ storage: 'wal', dataDir });
    startRelay(queue);
    await untilRows(0);
    expect(await payloads(queue)).toEqual([{ order: 4711 }]);
  });

  it('creates each job once if relays are killed between an enqueue and their commit', async () => {
    const dataDir = processes.folder();
    await commit(...range(150).map(ship));
    for (const last of [0, 99, 120]) {
      const app = launch(
        dataDir,
        `async function enqueue(request) {
          await queue.enqueue(request);
          if (request.payload >= ${last}) process.kill(process.pid, 'SIGKILL');
        }
        await relay(db, { enqueue }, new AbortController().signal);`,
      );
      expect(await app.exited).toMatchObject({ signal: 'SIGKILL' });
      // This waits until the server has rolled back the relay's transaction.
      expect(await db.query('SELECT id FROM job_outbox FOR UPDATE')).toHaveLength(last < 100 ? 150 : 50);
    }
    const queue = await open({ storage: 'wal', dataDir });
    expect(await payloads(queue)).toHaveLength(121);
    startRelay(queue);
    await untilRows(0);
    expect(await payloads(queue)).toEqual(range(150));
  });

  it('lets a second relay move only the rows that the first one has not locked', async () => {
    const [first, second] = [await open(), await open()];
    await commit(...range(150).map(ship));
    const resume = await startBlockedRelay(first);
    startRelay(second);
    await eventually('the second relay to commit', async () => (await rows()).length < 150);
    await resume();
    await untilRows(0);
    expect([await payloads(first), await payloads(second)]).toEqual([range(100), range(150).slice(100)]);
    expect(errors).toEqual([]);
  });

  it('does not block inserts while the queue is slow', async () => {
    await commit(ship(0));
    await startBlockedRelay(await open());
    await db.transaction(async (manager) => {
      await manager.query('SET innodb_lock_wait_timeout = 0');
      await recipe.enqueueOnCommit(manager, ship(1));
    });
    expect(await rows()).toHaveLength(2);
  });

  it.each(['id', 'dedupeKey'])('logs and deletes a row whose %s conflicts', async (field) => {
    const queue = await open();
    await commit({ ...ship(0), [field]: 'event' }, { ...ship(1), [field]: 'event' }, ship(2));
    startRelay(queue);
    await eventually('the relay to commit', async () => (await rows()).length < 3);
    expect(await rows()).toEqual([]);
    expect((await payloads(queue)).sort()).toEqual([0, 2]);
    expect(errors).toMatchObject([{ code: 'conflict' }]);
  });

  it('postpones a whole batch of bad rows, and moves a row once it is fixed', async () => {
    const job = orchd.defineJob('order.ship', { payload: z.string(), group: (tenant) => tenant, groupLimit: 1 });
    const queue = await open({ remoteHandlers: [job] });
    await commit(...range(100).map(ship), job.request('acme'));
    await db.query("UPDATE job_outbox SET request = 'not JSON' WHERE id = 1");
    startRelay(queue);
    await untilRows(100);
    expect((await queue.list()).jobs).toMatchObject([{ payload: 'acme', group: { key: 'acme' } }]);
    expect(errors.slice(0, 2)).toMatchObject([{ name: 'SyntaxError' }, { code: 'invalid_argument' }]);
    await db.query('UPDATE job_outbox SET request = ?, due_at = due_at - INTERVAL 1 MINUTE WHERE id = 1', [JSON.stringify(ship('fixed'))]);
    await untilRows(99);
    expect(await payloads(queue)).toEqual(['acme', 'fixed']);
  });

  it('commits its progress during an outage of the queue, and postpones no row', async () => {
    const dataDir = processes.folder();
    const service = await processes.start({ dataDir, port: await freePort() });
    const queue = await open({ storage: 'remote', remoteUrl: service.url, outageWaitMs: 0 });
    await commit(...range(3).map(ship));
    const resume = await startBlockedRelay(queue);
    await service.kill();
    await resume();
    await eventually('a second failure', () => errors.length >= 2);
    expect(await db.query('SELECT id FROM job_outbox WHERE due_at <= UTC_TIMESTAMP()')).toHaveLength(2);
    await processes.start({ dataDir, port: service.port });
    await untilRows(0);
    expect(await payloads(queue)).toEqual(range(3));
  });

  it('continues after it loses its database connection', async () => {
    const queue = await open();
    await commit(...range(3).map(ship));
    const resume = await startBlockedRelay(queue);
    const [relay] = await db.query<{ id: string }[]>(
      'SELECT trx_mysql_thread_id AS id FROM information_schema.innodb_trx WHERE trx_rows_locked > 0',
    );
    await db.query(`KILL ${relay!.id}`);
    await resume();
    await untilRows(0);
    expect(errors).not.toEqual([]);
    expect(await payloads(queue)).toEqual(range(3));
  });

  it.each(['an enqueue', 'COMMIT'])('moves the rows of a relay that is lost just before %s', async (moment) => {
    await commit(...range(3).map(ship));
    const lost = launch(
      processes.folder(),
      `const freezeAt = (now) => now === '${moment}' && (console.log('frozen'), process.kill(process.pid, 'SIGSTOP'));
      db.logger.logQuery = freezeAt;
      await relay(db, { enqueue: async () => freezeAt('an enqueue') }, new AbortController().signal);`,
    );
    cleanUps.push(() => lost.kill());
    await eventually('the relay to freeze', () => lost.stdout.includes('frozen'));
    const queue = await open();
    startRelay(queue);
    await eventually('the rows to be moved', async () => (await rows()).length === 0, 180_000);
    expect((await payloads(queue)).sort()).toEqual(range(3));
  });

  it.each(['succeeded', 'failed'])("restores the application's own wait_timeout after a batch that has %s", async (outcome) => {
    const single = await new DataSource({ ...connection, poolSize: 1 }).initialize();
    cleanUps.push(() => single.destroy());
    await single.query('SET SESSION wait_timeout = 777');
    await (outcome === 'failed' ? db.query('DROP TABLE job_outbox') : commit(ship(0)));
    const stop = new AbortController();
    const relaying = recipe.relay(single, await open(), stop.signal);
    stop.abort();
    await relaying;
    expect(errors).toHaveLength(outcome === 'failed' ? 1 : 0);
    expect(await single.query('SELECT @@session.wait_timeout AS seconds')).toEqual([{ seconds: '777' }]);
  });

  it.each([{ unique: { key: 'a' } }, { debounce: { key: 'a', ms: 1000 } }])('rejects %j', async (options) => {
    await expect(commit({ ...ship(0), ...options })).rejects.toThrow('not supported');
    expect(await rows()).toEqual([]);
  });
});
