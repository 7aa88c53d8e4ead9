import { beforeAll, expect, it } from '@jest/globals';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { createQueue } from 'orchd';
import type { AuditDto, JobDto } from 'orchd/api';
import { describeServices } from '../harness/every-storage.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const SANDBOXES = ['thread', 'process'];
const HANDLER = `
import { appendFileSync, readFileSync } from 'node:fs';
export async function handle({ payload: { books } }, ctx) {
  await ctx.step('debit', () => appendFileSync(books, 'debit '));
  try {
    await ctx.step('transfer', () => {
      if (!readFileSync(books, 'utf8').includes('up')) throw new Error('503');
      appendFileSync(books, 'transfer');
    }, { maxAttempts: 1 });
  } catch (error) {
    await ctx.step('alert', () => null);
    throw error;
  }
  await ctx.sleep('receipt', 20);
}`;

const orchd = new ServiceFixture('file');
let handlers: string;

beforeAll(() => {
  handlers = orchd.folder();
  for (const runIn of SANDBOXES) {
    writeFileSync(join(handlers, `${runIn}.mjs`), `export const type = '${runIn}', options = { runIn: '${runIn}' }; ${HANDLER}`);
  }
});

async function run(...flags: string[]) {
  const command = orchd.launchBare({ flags });
  await command.exited;
  return command;
}

describeServices((place) => {
  let service: ServiceProcess;
  beforeAll(async () => {
    service = await orchd.start({ ...place(), flags: [...(place().flags ?? []), '--handlers', handlers] });
  });

  const get = async (id: string) => (await service.call<JobDto>('GET', `/jobs/${id}`)).body;
  const reaches = (id: string, state: string) => eventually(`the job is ${state}`, async () => (await get(id)).state === state);

  async function deadPayout(type: string) {
    const books = join(orchd.folder(), 'books');
    const id = await new JobClient(service).accepted({ type, payload: { books } });
    await reaches(id, 'dead');
    appendFileSync(books, 'up ');
    return { id, finalBooks: () => reaches(id, 'done').then(() => readFileSync(books, 'utf8')) };
  }

  it.each(SANDBOXES)('advises a retry from a step, and applies that of one of two operators (%s)', async (type) => {
    const { id, finalBooks } = await deadPayout(type);
    await service.post(`/jobs/${id}/retry`);
    await reaches(id, 'dead');
    expect((await get(id)).error!.message).toContain('does not undo them: "alert". Call: queue.retry(id, { from: "transfer" })');
    const replies = await Promise.all(['transfer', 'debit'].map((from) => service.post(`/jobs/${id}/retry?from=${from}`)));
    expect(replies.map(({ status }) => status).sort()).toEqual([200, 409]);
    expect(await finalBooks()).toBe(replies[0]!.status === 200 ? 'debit up transfer' : 'debit up debit transfer');
  });

  it('lists the forgotten steps on the command line, and audits the retry', async () => {
    const { id, finalBooks } = await deadPayout('thread');
    const retry = (...flags: string[]) => run('jobs', 'retry', id, '--url', service.url, '--from-step', 'transfer', ...flags);
    expect((await retry('--dry-run')).stdout).toContain(': "transfer", "alert".');
    expect((await retry()).stderr).toContain(': "transfer", "alert".');
    expect(await finalBooks()).toBe('debit up transfer');
    const { entries } = (await service.call<AuditDto>('GET', '/audit')).body;
    expect(entries.filter(({ call }) => call.includes(id))).toMatchObject([{ action: 'retryJob', input: { from: 'transfer' } }]);
  });
});

it('has no bulk form', async () => {
  expect((await run('jobs', 'retry', '--all', '--from-step', 'transfer')).stderr).toContain('--from-step requires exactly one job ID');
});

describeWith([REDIS], 'a move to another storage', () => {
  const redis = new RedisFixture();

  it('keeps forgotten steps, a pending request, and the order of the steps', async () => {
    const dataDir = orchd.folder();
    const folder = orchd.folder();
    const ids = ['applied', 'pending', 'later'];
    const { handle: payout } = (await import(pathToFileURL(join(handlers, 'thread.mjs')).href)) as { handle: () => unknown };
    const ignore = (): void => undefined;
    const options = { handlers: { payout }, log: { debug: ignore, warn: ignore, error: ignore } };
    let queue = await createQueue({ ...options, dataDir });
    try {
      for (const id of ids) {
        await queue.enqueue({ id, type: 'payout', payload: { books: join(folder, id) } });
        await queue.waitFor(id);
        appendFileSync(join(folder, id), 'up ');
      }
      await queue.retry('applied', { from: 'transfer' });
      await queue.result('applied');
      await queue.pause('default');
      await queue.retry('pending', { from: 'transfer' });
      await queue.close();
      await run('migrate', '--from', `wal:${dataDir}`, '--to', redis.server.url);
      queue = await createQueue({ ...options, storage: 'redis', redisUrl: redis.server.url });
      await queue.resume('default');
      await queue.retry('later', { from: 'transfer' });
      for (const id of ids) {
        await queue.result(id);
        expect(readFileSync(join(folder, id), 'utf8')).toBe('debit up transfer');
        expect((await queue.saved(id, { of: 'steps', name: 'alert' })).values).toEqual([]);
      }
    } finally {
      await queue.close();
    }
  });
});
