// The manual's route and cron script, each run in a fresh process.
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { createQueue, type CreateQueueOptions, type Queue } from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const PAGE = new Guide('guides/short-lived-workers.md');

const HANDLERS = `
import { once } from 'node:events';
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

const record = (name) => appendFileSync('calls', process.pid + ' ' + name + '\\n');
export const handlers = {
  // Each step lasts until the deadline of its run.
  async flow(_job, ctx) {
    for (const name of ['first', 'second']) {
      await ctx.step(name, async () => {
        record(name);
        if (!ctx.shutdown.aborted) await once(ctx.shutdown, 'abort').then(() => new Promise(setImmediate));
      });
    }
  },
  endless: ({ id }) => new Promise(() => record(id)),
  async held({ id }) {
    record(id);
    while (!existsSync('released')) await setTimeout(20);
  },
};`;

/** Plays the platform, which calls the route. */
const CALLER = `
const response = await GET(new Request('http://localhost/jobs', { headers: { authorization: 'Bearer ' + process.env.TOKEN } }));
console.log(response.status, await response.text());`;

interface Recipe {
  readonly source: string;
  /** What a run prints if the queue is empty, and if it is not. */
  readonly empty: string;
  readonly notEmpty: string;
  readonly settings: () => CreateQueueOptions;
  readonly env: () => Record<string, string>;
}

interface Run {
  readonly child: ChildProcess;
  /** Resolves with stdout once the process has exited, or with stderr if it has failed. */
  readonly output: Promise<string>;
}

/** Defines the tests that both recipes share, and returns the function that starts a run. */
function testRecipe({ source, empty, notEmpty, settings, env }: Recipe): (edits?: Record<string, string>, variables?: object) => Run {
  let directory: string;
  let queue: Queue;
  const runs: Run[] = [];

  /** `edits` maps pieces of the recipe to their replacements. */
  function start(edits: Record<string, string> = {}, variables: object = {}): Run {
    let code = source.replace(/'[./]+(lib\/)?handlers(\.mjs)?'/, "'./handlers.mjs'");
    for (const [piece, replacement] of Object.entries(edits)) {
      expect(code).toContain(piece);
      code = code.replace(piece, replacement);
    }
    const file = `run-${runs.length}.mjs`;
    writeFileSync(join(directory, file), code);
    const child = spawn(process.execPath, [file], {
      cwd: directory,
      env: { ...env(), ...variables },
    });
    const finished = Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
    const output = finished.then(([stdout, stderr]) => (child.exitCode === 0 ? stdout.trim() : stderr));
    runs.push({ child, output });
    return { child, output };
  }

  function calls(): { pid: number; name: string }[] {
    const lines = readFileSync(join(directory, 'calls'), 'utf8').matchAll(/^(\d+) (.+)\n/gm);
    return Array.from(lines, ([, pid, name]) => ({ pid: Number(pid), name: name! }));
  }

  const hasStartedJob = ({ child }: Run): boolean => calls().some(({ pid }) => pid === child.pid);
  const release = (): void => writeFileSync(join(directory, 'released'), '');

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'orchd-short-lived-'));
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(join(import.meta.dirname, '../..'), join(directory, 'node_modules/orchd'));
    writeFileSync(join(directory, 'handlers.mjs'), HANDLERS);
    writeFileSync(join(directory, 'calls'), '');
    queue = await createQueue({ ...settings(), warn: () => undefined });
  });

  afterEach(async () => {
    for (const { child, output } of runs.splice(0)) {
      child.kill('SIGKILL');
      await output;
    }
    await queue.close();
    rmSync(directory, { recursive: true });
  });

  it('stops a workflow at the deadline, and continues it in a later run without repeating a step', async () => {
    const { id } = await queue.enqueue({ type: 'flow', maxAttempts: 1, maxRequeues: 0 });
    // On a slow machine, a run can reach its deadline before it has claimed the job.
    await eventually('the workflow', async () => {
      expect(await start({ 'timeoutMs: 35_000': 'timeoutMs: 1000' }).output).toBe(notEmpty);
      return (await queue.get(id))?.state === 'done';
    });
    expect(calls().map(({ name }) => name)).toEqual(['first', 'second']);
    expect(new Set(calls().map(({ pid }) => pid)).size).toBe(2);
  });

  it('runs each job once in overlapping runs', async () => {
    const ids = Array.from({ length: 40 }, (_, i) => `job-${i}`);
    await queue.enqueueMany(ids.map((id) => ({ id, type: 'held' })));
    const both = [start(), start()];
    await eventually('a job in each run', () => both.every(hasStartedJob));
    release();
    expect(await Promise.all(both.map(({ output }) => output))).toEqual([empty, empty]);
    expect(
      calls()
        .map(({ name }) => name)
        .sort(),
    ).toEqual(ids.sort());
  });

  it('stops repeating a job that outlasts every run', async () => {
    const { id } = await queue.enqueue({ type: 'endless', maxRequeues: 1 });
    await eventually('the death of the job', async () => {
      await start({ '35_000': '500', '15_000': '0' }).output;
      return (await queue.get(id))?.state === 'dead';
    });
    expect(calls()).toHaveLength(2);
  });

  it('recovers the job of a killed run', async () => {
    const { id } = await queue.enqueue({ type: 'held' });
    const killed = start({ 'handlers,': 'handlers, leaseMs: 2000,' });
    await eventually('the job', () => hasStartedJob(killed));
    killed.child.kill('SIGKILL');
    await killed.output;
    release();
    expect(await start().output).toBe(empty);
    expect([calls().length, (await queue.get(id))?.state]).toEqual([2, 'done']);
  });

  return start;
}

describePostgres('the route on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());

  const start = testRecipe({
    source: PAGE.section('A Next.js route').source(0, 'js') + CALLER,
    empty: '200 {"isEmpty":true}',
    notEmpty: '200 {"isEmpty":false}',
    settings: () => ({ storage: 'postgres', postgresUrl: server.url() }),
    env: () => ({ ORCHD_POSTGRES_URL: server.url(), CRON_SECRET: 'secret', TOKEN: 'secret' }),
  });

  it('rejects a wrong token, and every token if no secret is set', async () => {
    const outputs = [{ TOKEN: 'wrong' }, { TOKEN: 'undefined', CRON_SECRET: undefined }].map((env) => start({}, env).output);
    expect(await Promise.all(outputs)).toEqual(['401', '401']);
  });
});

describeWith([REDIS], 'the cron script on Redis', () => {
  const redis = new RedisFixture();
  testRecipe({
    source: PAGE.section('A cron script').source(0, 'js'),
    empty: 'No job is due.',
    notEmpty: 'Jobs are left for the next run.',
    settings: () => ({ storage: 'redis', redisUrl: redis.server.url }),
    env: () => ({ ORCHD_REDIS_URL: redis.server.url }),
  });
});
