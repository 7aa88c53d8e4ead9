import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import * as orchd from 'orchd';
import { PgBoss } from 'pg-boss';
import { moveFromPgBoss } from '../../examples/switching/src/from-pg-boss.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';

const DAY_MS = 86_400_000;
const guide = new Guide('getting-started/from-pg-boss.md');
const helpers = await new Guide('getting-started/from-bullmq.md').block<object>(1, { orchd });
const data = { to: 'ada@example.org' };
const ignore = (): void => undefined;

describePostgres('docs/getting-started/from-pg-boss.md', () => {
  let server: PostgresServer;
  let boss: PgBoss;
  let queue: orchd.Queue;
  let sendMail: orchd.JobDefinition<typeof data>;
  let handle: orchd.HandlerFunction;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    boss = await new PgBoss({ connectionString: server.url(), schedule: false, supervise: false }).start();
  });
  afterAll(async () => {
    await boss.stop();
    await server.stop();
  });

  beforeEach(async () => {
    handle = () => null;
    const handlers: orchd.HandlerDefinitions = { 'mail.send': { queue: 'mail', handle: (job, ctx) => handle(job, ctx) } };
    const createQueue = (options: orchd.CreateQueueOptions) =>
      orchd.createQueue({
        ...options,
        postgresUrl: server.url(),
        handlers,
        autoStart: false,
        log: { debug: ignore, warn: ignore, error: ignore },
      });
    ({ queue, sendMail } = await guide.block<{ queue: typeof queue; sendMail: typeof sendMail }>(0, { orchd: { ...orchd, createQueue } }));
    await queue.purge({}, { all: true });
  });
  afterEach(() => queue.close());

  const row = <T>(label: string, variables = {}) => guide.row<T>(label, { ...helpers, queue, sendMail, data, id: 'ada', ...variables });
  const send = async (label: string, variables = {}) => queue.enqueue(await row<orchd.JobRequest>(label, variables));

  async function runAll(): Promise<void> {
    queue.workerPool!.start();
    await queue.untilEmpty();
  }

  it.each(['boss.resume', 'boss.retry'])('keeps the run time of a cancelled job after %s', async (call) => {
    const runAt = Date.now() + 30 * DAY_MS;
    const { id } = await queue.enqueue(sendMail.request(data, { runAt }));
    await queue.cancel(id);
    expect(await row(call, { id })).toMatchObject({ id, state: 'delayed', runAt, payload: data });
  });

  it('removes a job that cannot delete itself, and cannot cancel a finished one', async () => {
    handle = (job) => row('boss.deleteJob', { id: job.id }).catch((error: orchd.OrchdError) => error.code);
    const [kept, removed] = [await row<{ id: string }>('boss.send('), await send('own handler')];
    await runAll();
    expect([await queue.result(kept.id), await queue.get(removed.id)]).toEqual(['not_finished', null]);
    await expect(row('boss.cancel', { id: kept.id })).rejects.toMatchObject({ code: 'already_finished' });
  });

  it('allows one waiting job next to the running one, like the policy stately', async () => {
    const created: boolean[] = [];
    handle = async () => {
      while (created.length < 2) created.push((await send('stately')).created);
      return queue.counts('mail', ['ready', 'delayed']);
    };
    const { id } = await send('stately');
    await runAll();
    expect([created, await queue.result(id)]).toEqual([[true, false], { ready: 0, delayed: 1 }]);
  });

  it("keeps a key's order through three attempts, and continues after a dead job", async () => {
    const seen: unknown[] = [];
    handle = (job) => Promise.reject(new Error(`failure ${seen.push(job.payload)}`));
    for (const data of [1, 2]) await send('key_strict_fifo', { data });
    await runAll();
    expect(seen).toEqual([1, 1, 1, 2, 2, 2]);
  });

  it.each(['getJobById', 'update', 'cancel', 'deleteJob', 'retry'])('limits boss.%s to its own queue', async (method) => {
    queue.setWorkers('accounts', 1);
    for (const id of ['mail', 'accounts']) {
      await queue.enqueue(sendMail.request({ to: 'nobody' }, { id, queue: id, delayMs: DAY_MS }));
      if (method === 'retry') await queue.cancel(id);
    }
    const [own, other] = [await queue.get('mail'), await queue.get('accounts')];
    const call = (id: string) => row(`boss.${method}`, { id }).catch((error: orchd.OrchdError) => error.code);
    const isRead = method === 'getJobById';
    expect(await call('accounts')).toBe(isRead ? null : 'not_found');
    expect(await queue.get('accounts')).toEqual(other);
    const answer = await call('mail');
    if (isRead) expect(answer).toEqual(own);
    else expect(await queue.get('mail')).not.toEqual(own);
  });

  it('updates and finds a waiting job', async () => {
    const { id } = await queue.enqueue(sendMail.request({ to: 'nobody' }, { delayMs: DAY_MS }));
    await row('boss.update', { id });
    expect(await row('boss.findJobs')).toMatchObject({ jobs: [{ id, payload: data }] });
  });

  it("passes a schedule's data to its jobs", async () => {
    await row('boss.schedule');
    await queue.schedules.run('mail:ada');
    await queue.schedules.delete('mail:ada');
    expect(await queue.list()).toMatchObject({ jobs: [{ payload: data }] });
  });

  it('moves unfinished jobs, schedules and a run that was missed during the switch, even if it is repeated', async () => {
    await boss.createQueue('mail');
    const [finished, active] = [await boss.send('mail', data), await boss.send('mail', data)];
    await boss.fetch('mail', { batchSize: 2 });
    await boss.complete('mail', finished!);
    const today = Math.floor(Date.now() / DAY_MS) * DAY_MS;
    const later = today + 30 * DAY_MS;
    const [waiting, delayed] = [await boss.send('mail', data), await boss.send('mail', data, { startAfter: new Date(later) })];
    for (const [key, day] of Object.entries({ missed: new Date(today), future: new Date(later) }))
      await boss.schedule('mail', `0 0 ${day.getUTCDate()} ${day.getUTCMonth() + 1} *`, data, { key });

    const move = { name: 'mail', stoppedAt: new Date(today - 1), toRequest: (old: unknown) => sendMail.request(old as typeof data) };
    await moveFromPgBoss(boss, queue, move);
    await moveFromPgBoss(boss, queue, move);
    await runAll();

    const { jobs } = await queue.list({ state: 'done' });
    expect(jobs).toMatchObject([active, waiting, `mail:missed:${today}`].sort().map((id) => ({ id, payload: data })));
    expect(await queue.get(delayed!)).toMatchObject({ state: 'delayed', runAt: later });
    expect(await queue.schedules.list()).toMatchObject([{ name: 'mail:future', nextAt: later, payload: data }, { name: 'mail:missed' }]);
  });
});
