import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { createQueue, type Job, type Queue, type StepAttempt, type WorkflowContext } from 'orchd';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';

const STEPS = { maxAttempts: 3, backoff: { baseMs: 20, capMs: 20 } };

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };

/** What a step does with its transaction after `step.complete`. */
type Ending = (client: pg.PoolClient, step: StepAttempt) => Promise<unknown>;

const commit: Ending = (client) => client.query('COMMIT');
const rollBack: Ending = (client) => client.query('ROLLBACK');
const fail: Ending = () => Promise.reject(new Error('the bank is down'));

describePostgres('a step with its own attempts that completes in a transaction', () => {
  let server: PostgresServer;
  let pool: pg.Pool;
  let queue: Queue;
  /** The name and the attempt of each run of a step. */
  let ran: string[];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    pool = new pg.Pool({ connectionString: server.url() });
    await pool.query('CREATE TABLE entry (id serial, text text)');
  });
  beforeEach(async () => {
    ran = [];
    await pool.query('TRUNCATE entry');
  });
  afterEach(() => queue.close());
  afterAll(async () => {
    await pool.end();
    await server.stop();
  });

  /** Runs a step that inserts one row. Each attempt takes the next of the endings, and the last one repeats. */
  function book(ctx: WorkflowContext, name: string, endings: Ending[], timeoutMs?: number): Promise<unknown> {
    async function run(step: StepAttempt): Promise<void> {
      const text = `${name} ${step.attempt}`;
      ran.push(text);
      const transaction = await pool.connect();
      try {
        await transaction.query('BEGIN');
        await transaction.query('INSERT INTO entry (text) VALUES ($1)', [text]);
        await step.complete({ transaction, result: text });
        await (endings[step.attempt - 1] ?? endings.at(-1)!)(transaction, step);
      } catch (error) {
        await transaction.query('ROLLBACK');
        throw error;
      } finally {
        transaction.release();
      }
    }
    return ctx.step(name, run, { timeoutMs });
  }

  /** The job has one attempt, so it is dead if a failure of a step counts against it. */
  async function finish(workflow: (ctx: WorkflowContext) => Promise<unknown>): Promise<Job> {
    const handlers = { transfer: { handle: (_: Job, ctx: WorkflowContext) => workflow(ctx), steps: STEPS } };
    queue = await createQueue({ storage: 'postgres', postgresUrl: server.url(), log, handlers });
    const { id } = await queue.enqueue({ type: 'transfer', maxAttempts: 1 });
    return (await queue.waitFor(id))!;
  }

  async function entries(): Promise<string[]> {
    return (await pool.query<{ text: string }>('SELECT text FROM entry ORDER BY id')).rows.map(({ text }) => text);
  }

  it('counts each rollback as an attempt, whether the function throws or returns, and takes effect once', async () => {
    const job = await finish(async (ctx) => {
      const value = await book(ctx, 'credit', [fail, rollBack, commit]);
      await ctx.sleep('replay', 20);
      return value;
    });
    expect(job).toMatchObject({ state: 'done', result: 'credit 3' });
    expect(ran).toEqual(['credit 1', 'credit 2', 'credit 3']);
    expect(await entries()).toEqual(['credit 3']);
  });

  it('succeeds if its last attempt throws after the commit, so the handler does not undo it', async () => {
    const loseReply: Ending = (client, step) => commit(client, step).then(() => fail(client, step));
    const job = await finish((ctx) => book(ctx, 'credit', [fail, fail, loseReply]).catch(() => book(ctx, 'undo', [commit])));
    expect(job).toMatchObject({ state: 'done', result: 'credit 3' });
    expect(await entries()).toEqual(['credit 3']);
  });

  it('fails if it rolls back after its timeout, and succeeds if it commits after its timeout', async () => {
    const late =
      (ending: Ending): Ending =>
      async (client, step) => {
        if (!step.signal.aborted) await once(step.signal, 'abort');
        await ending(client, step);
        step.signal.throwIfAborted();
      };
    const job = await finish((ctx) => book(ctx, 'credit', [late(rollBack), late(commit)], 10));
    expect(job).toMatchObject({ state: 'done', result: 'credit 2' });
    expect(await entries()).toEqual(['credit 2']);
  });

  it('gets new attempts when its dead job is retried', async () => {
    let ending = rollBack;
    const { id, error } = await finish((ctx) => book(ctx, 'credit', [ending]));
    expect(error?.message).toMatch(/step 'credit' failed after 3 attempts.*was not committed/s);
    expect(await entries()).toEqual([]);
    ending = commit;
    await queue.retry(id);
    expect(await queue.result(id)).toBe('credit 1');
    expect(await entries()).toEqual(['credit 1']);
  });

  it('stays failed after the handler has undone an earlier step, even if the dead job is retried', async () => {
    let ending = fail;
    const { id } = await finish(async (ctx) => {
      await book(ctx, 'debit', [commit]);
      try {
        await book(ctx, 'credit', [ending]);
      } catch (error) {
        await book(ctx, 'refund', [fail, commit]);
        throw error;
      }
    });
    ending = commit;
    await queue.retry(id);
    expect(await queue.waitFor(id)).toMatchObject({ state: 'dead', error: { message: expect.stringContaining("step 'credit' failed") } });
    expect(ran).toEqual(['debit 1', 'credit 1', 'credit 2', 'credit 3', 'refund 1', 'refund 2']);
    expect(await entries()).toEqual(['debit 1', 'refund 2']);
  });

  it('does not win a race with a value that it has rolled back, in any delivery', async () => {
    const winners = new Set<unknown>();
    const job = await finish(async (ctx) => {
      const air = book(ctx, 'air', [rollBack, commit]);
      winners.add(await Promise.race([air, book(ctx, 'sea', [commit])]));
      await air;
      await ctx.sleep('replay', 20);
    });
    expect([job.state, ...winners]).toEqual(['done', 'sea 1']);
    expect(await entries()).toEqual(['sea 1', 'air 2']);
  });
});
