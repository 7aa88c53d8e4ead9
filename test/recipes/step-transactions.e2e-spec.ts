// The recipe for a transaction in a step, with TypeORM, under a kill, a wait and a retry.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { transformSync } from '@swc/core';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { ServiceFixture } from '../harness/index.js';

const sample = new Guide('guides/steps.md').section('Steps and transactions').source();
/** The job `around` makes the mistake that the guide warns about. `killAt` is an event of TypeORM. */
const WORKER = `
  ${transformSync(sample, { jsc: { parser: { syntax: 'typescript' }, target: 'es2022' } }).code}
  import { createQueue } from 'orchd';
  import { DataSource } from 'typeorm';
  const [url, dataDir, id, killAt] = process.argv.slice(1);
  const db = await new DataSource({ type: 'postgres', url }).initialize();
  if (killAt) db.subscribers.push({ [killAt]: () => process.kill(process.pid, 'SIGKILL') });
  async function work(job, ctx, database) {
    await bill(ctx, database, id);
    await ctx.sleep('pause', 100);
    if (job.attempts === 0) throw new Error('the mail server is down');
    return job.attempts;
  }
  const handle = (job, ctx) => (id === 'around' ? db.transaction((manager) => work(job, ctx, manager)) : work(job, ctx, db));
  const queue = await createQueue({ dataDir, handlers: { bill: { handle, backoff: { delayMs: 1 } } } });
  await queue.enqueue({ id, type: 'bill' });
  console.log('failed attempts: ' + (await queue.result(id, { timeoutMs: 120_000 })));
  await queue.close();
  await db.destroy();
`;

const orchd = new ServiceFixture();

describePostgres('the row of a step', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do('CREATE TABLE invoice (order_id text UNIQUE)');
  });
  afterAll(() => server.stop());

  const run = (...args: string[]) =>
    promisify(execFile)(process.execPath, ['--input-type=module', '--eval', WORKER, server.url(), ...args], { cwd: import.meta.dirname });

  async function rowsAfterFinishing(dataDir: string, id: string): Promise<number> {
    expect((await run(dataDir, id)).stdout).toContain('failed attempts: 1');
    return (await server.do(`SELECT FROM invoice WHERE order_id = '${id}'`)).length;
  }

  it.each(['beforeTransactionCommit', 'afterTransactionCommit'])('exists once after a kill at %s, a wait and a retry', async (event) => {
    const dataDir = orchd.folder();
    await expect(run(dataDir, event, event)).rejects.toMatchObject({ signal: 'SIGKILL' });
    expect(await rowsAfterFinishing(dataDir, event)).toBe(1);
  });

  it('is lost if a transaction that is passed as an argument surrounds the handler', async () => {
    expect(await rowsAfterFinishing(orchd.folder(), 'around')).toBe(0);
  });
});
