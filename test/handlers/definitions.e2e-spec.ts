import { describe, expect, it } from '@jest/globals';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { JobClient, ServiceFixture } from '../harness/index.js';
import { typeErrors } from '../harness/type-check.js';

const ROOT = join(import.meta.dirname, '../..');
const orchd = new ServiceFixture();

const JOBS = `
  import { defineJob } from '${pathToFileURL(join(ROOT, 'dist/queue/standalone/index.js')).href}';
  import * as v from 'valibot';
  import { z } from 'zod';
  export const year = defineJob('year', { payload: z.object({ at: z.coerce.date() }), result: z.number(), priority: 8, maxAttempts: 3 });
  export const years = defineJob('years', { payload: v.object({ dates: v.array(v.string()) }), maxAttempts: 1 });
  export const fragile = defineJob('fragile', { payload: z.string().refine((text) => text !== 'exit' || process.exit(3)), maxAttempts: 1 });`;

describe.each(['thread', 'process'])('Definitions in the --handlers directory that run in a %s', (runIn) => {
  it('are validated over HTTP, before their handlers and as children', async () => {
    const folder = orchd.folder();
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    writeFileSync(join(folder, '_jobs.mjs'), JOBS);
    const handlers = {
      year: '({ payload }) => payload.at.getUTCFullYear()',
      years: `({ payload }, ctx) => ctx.children('each', payload.dates.map((at) => year.request({ at }))).results()`,
      fragile: '() => null',
    };
    for (const [type, handle] of Object.entries(handlers)) {
      const source = `import { year, years, fragile } from './_jobs.mjs'; export default ${type}.handler(${handle}, { runIn: '${runIn}' });`;
      writeFileSync(join(folder, `${type}.mjs`), source);
    }
    const service = await orchd.start({ flags: ['--handlers', folder] });
    const client = new JobClient(service);
    const run = async (type: string, payload: unknown, state: 'done' | 'dead' | 'delayed') =>
      client.reached(await client.accepted({ type, payload }), state);

    expect(await run('year', { at: '2030-01-01' }, 'done')).toMatchObject({ result: 2030, priority: 8, max_attempts: 3 });
    expect(await run('years', { dates: ['2031-01-01', '2032-01-01'] }, 'done')).toMatchObject({ result: [2031, 2032] });
    expect((await run('years', { dates: ['soon'] }, 'dead')).error!.message).toContain('children[0].payload.at: is invalid');
    expect(await service.post('/jobs', { type: 'years', payload: { dates: [5] } })).toMatchObject({
      status: 400,
      body: { fields: { 'payload.dates[0]': expect.stringContaining('is invalid') } },
    });

    // This payload stops the thread of the schema, so the next one is validated only when its job runs.
    expect(await run('fragile', 'exit', 'dead')).toMatchObject({ error: { code: 'crashed' } });
    expect((await run('fragile', 5, 'dead')).error!.message).toContain('payload is invalid');
    expect(await service.stop()).toEqual({ code: 0, signal: null });
  });
});

it('derives the group of a job over HTTP from a definition in the --handlers directory', async () => {
  const folder = orchd.folder();
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  const source = `${JOBS}
    const payload = z.object({ customer: z.string().toLowerCase().optional() });
    const group = ({ customer }) => (customer === 'exit' ? process.exit(3) : customer);
    export default defineJob('bill', { payload, group, groupLimit: 2 }).handler(() => null);`;
  writeFileSync(join(folder, 'bill.mjs'), source);
  const service = await orchd.start({ flags: ['--handlers', folder] });
  const client = new JobClient(service);
  const run = async (request: object) => client.reached(await client.accepted({ type: 'bill', ...request }), 'done');
  const rejection = (problem: string) => ({ status: 400, body: { fields: { group: expect.stringContaining(problem) } } });

  expect(await run({ payload: { customer: 'ACME' } })).toMatchObject({ group: { key: 'acme', limit: 2 } });
  expect(await run({ payload: { customer: 'ACME' }, group: 'vip' })).toMatchObject({ group: { key: 'vip', limit: 2 } });
  expect(await service.post('/jobs', { type: 'bill', payload: {} })).toMatchObject(rejection('returned undefined'));
  expect(await service.post('/jobs', { type: 'bill', payload: { customer: 'exit' } })).toMatchObject(rejection('thread has stopped'));
  expect(await run({ payload: { customer: 'Other' } })).toMatchObject({ group: { key: 'other' } });
  expect(await service.stop()).toEqual({ code: 0, signal: null });
});

it('reports each mistake in one short type error, and accepts definitions next to a strict JobTypes', () => {
  const mistakes = [
    `await queue.enqueue(mail.request({ to: 5 }));`,
    `await queue.enqueue(mail.request({ to: 'ada', subjct: 'Hello' }));`,
    `await queue.enqueue(mail.request({ to: 'ada' }, { delay: 5 }));`,
    `mail.handler(async ({ payload }) => payload.to);`,
    `mail.handler(({ payload }) => payload.too);`,
    `mail.handler(async (job, ctx) => (await ctx.step('home', () => new URL('a:'))).hostname);`,
    `mail.handler(async (job, ctx) => (await ctx.children('all', [mail.request({ to: 'ada' })]).results())[0].length);`,
    `defineJob('other', { attempts: 3 });`,
    `await createQueue({ handlers: [mail] });`,
    `await createQueue({ handlers: { 'old.sned': () => null } });`,
  ];
  const errors = typeErrors(`
    import { createQueue, defineJob } from 'orchd';
    import { z } from 'zod';
    declare module 'orchd' { interface JobTypes { strict: true; 'old.send': { payload: string } } }
    const mail = defineJob('mail', { payload: z.object({ to: z.string(), subject: z.string().default('') }), result: z.number() });
    const queue = await createQueue({ handlers: [mail.handler(({ payload }) => payload.subject.length)], remoteHandlers: [mail] });
    await createQueue({ handlers: { 'old.send': ({ payload }) => payload.length } });
    await queue.enqueue(mail.request({ to: 'ada' }, { children: [mail.request({ to: 'bob' })] }));
    await queue.enqueueMany([mail.request({ to: 'ada' }), { type: 'old.send', payload: 'text' }]);
    await queue.enqueueMany(['ada', 'bob'].map((to) => mail.request({ to })));
    await queue.schedules.put('daily', { ...mail.request({ to: 'ada' }), cron: '0 3 * * *' });
    ${mistakes.join('\n')}`).map((error) => error.split(' in: '));

  expect(errors.map(([, line]) => line)).toEqual(mistakes);
  expect(errors.filter(([message]) => message!.length > 750)).toEqual([]);
});

it('reports a wrong option of @JobHandler by its name, and still checks the handler', () => {
  const errors = typeErrors(`
    import { defineJob, JobHandler } from 'orchd/queue';
    declare module 'orchd/queue' { interface JobTypes { sms: { payload: string; result: number } } }
    const mail = defineJob<{ to: string }, number>('mail');
    JobHandler(mail, { attempts: 3 });
    JobHandler(mail, { batch: { size: 2, linger: 1 } });
    JobHandler(mail, { maxAttempts: '3' });
    JobHandler('sms', { attempts: 3 });
    @JobHandler(mail, { maxAttempts: 3 }) class Mail { handle() { return 'sent'; } }
    @JobHandler('sms') class Sms { handle() { return 'sent'; } }`);

  const expected = [
    "'attempts' does not exist",
    "'linger' does not exist",
    "'string' is not assignable to type 'number",
    "'attempts' does not exist",
    'class Mail',
    'class Sms',
  ];
  expect(errors).toEqual(expected.map((text) => expect.stringContaining(text)));
});
