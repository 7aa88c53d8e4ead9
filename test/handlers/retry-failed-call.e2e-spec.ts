import { expect, it } from '@jest/globals';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobDto } from 'orchd/api';
import { describeServices } from '../harness/every-storage.js';
import { eventually, JobClient, ServiceFixture } from '../harness/index.js';
import type { ServiceOptions } from '../harness/service-fixture.js';

const READERS = 25;
/** The payloads are large, so that the first batch is enqueued before the fan-out fails. */
const HANDLER = `
import { appendFileSync, readFileSync } from 'node:fs';
export const type = 'flow', options = { runIn: 'thread', onCancel, steps: { maxAttempts: 1 } };
const record = (effect) => appendFileSync(BOOKS, ' ' + effect);
const connect = () => { if (!readFileSync(BOOKS, 'utf8').includes('up')) throw new Error('503'); };
const alert = (ctx) => (error) => ctx.step('alert', () => record('alert')).then(() => Promise.reject(error));
async function* readers() {
  for (let reader = 1; reader <= ${READERS}; reader++) yield { type, payload: { reader, text: 'x'.repeat(200_000) }, removeOnDone: true };
  connect();
}
export async function handle({ id, payload }, ctx) {
  if (id === 'newsletter') await ctx.children('mails', readers()).catch(alert(ctx));
  else if (id === 'order') await ctx.step('ship', connect);
  else record(payload.reader);
}
async function onCancel(job, ctx) {
  await ctx.step('restock', () => record('restock'));
  await ctx.step('refund', () => connect() ?? record('refund')).catch(alert(ctx));
}`;

const orchd = new ServiceFixture();

async function resumeAfterKill(place: ServiceOptions): Promise<void> {
  const handlers = orchd.folder();
  const books = join(orchd.folder(), 'books');
  writeFileSync(books, '');
  writeFileSync(join(handlers, 'flow.mjs'), `const BOOKS = ${JSON.stringify(books)}; ${HANDLER}`);
  const options = {
    ...place,
    flags: [...(place.flags ?? []), '--handlers', handlers, '--workers', '2'],
    ...(place.storage === 'wal' && { dataDir: orchd.folder() }),
  };
  let service = await orchd.start(options);
  const get = async (id: string) => (await service.call<JobDto>('GET', `/jobs/${id}`)).body;
  const reaches = (id: string, state: string) => eventually(`${id} is ${state}`, async () => (await get(id)).state === state);
  const effects = () => readFileSync(books, 'utf8').trim().split(' ').sort();

  for (const id of ['newsletter', 'order']) {
    await new JobClient(service).accepted({ id, type: 'flow', max_attempts: 1 });
    await reaches(id, 'dead');
  }
  await service.post('/jobs/order/cancel?dead=true');
  await reaches('order', 'dead');
  await eventually('the first batch', async () => (await get('newsletter')).child_counts!.open === 0);
  expect(effects()).toContain('1');

  appendFileSync(books, ' up');
  await service.post('/queues/default/pause');
  expect((await service.post('/jobs/newsletter/retry?from=mails')).status).toBe(200);
  const command = orchd.launchBare({ flags: ['jobs', 'retry', 'order', '--from-step', 'refund', '--url', service.url] });
  await command.exited;
  expect(command.stderr).toMatch(/only the failure of "refund".*: "alert"\./);
  expect([(await get('newsletter')).state, (await get('order')).state]).toEqual(['ready', 'ready']);
  await service.kill();

  service = await orchd.start(options);
  await service.post('/queues/default/resume');
  await reaches('newsletter', 'done');
  await reaches('order', 'cancelled');
  const mails = Array.from({ length: READERS }, (_, i) => String(i + 1));
  expect(effects()).toEqual([...mails.sort(), 'alert', 'alert', 'refund', 'restock', 'up']);
}

describeServices((place) => {
  it('resumes a fan-out and a clean-up in a thread, after a kill between the retry and the run', () => resumeAfterKill(place()));
});

it('resumes both on a remote storage', async () => {
  const { url } = await orchd.start({ flags: ['--role', 'api'] });
  await resumeAfterKill({ storage: 'memory', flags: ['--storage', 'remote', '--remote-url', url] });
});
