import type { Handler } from '../handler/handler.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { DiscardJob } from '../handler/thrown-outcomes.js';
import { QueueService } from '../queue.service.js';
import { burstWarning } from '../recurrence/ambiguity.js';
import { SandboxFixture } from '../worker-pool/sandbox/sandbox.fixture.js';

let f: SandboxFixture;
let producer: QueueService;
let warnings: string[];
const log = { debug: () => undefined, warn: (message: string) => warnings.push(message), error: () => undefined };
const about = (text: string): string[] => warnings.filter((line) => line.includes(text));

beforeEach(async () => {
  warnings = [];
  f = await SandboxFixture.create({ log });
  producer = new QueueService(f.storage, new HandlerRegistry(), {
    log,
    remoteTypes: ['remind', 'pay', 'report', 'order', 'ship', 'poll', 'sync'],
  });
});
afterEach(() => f.close());

it.each(['inline', 'thread', 'process'] as const)(
  'does not warn about a percentage that is missing or a numeric string (%s)',
  async (runIn) => {
    const source = `export const handle = (_job, ctx) => [NaN, '50%', undefined].forEach((percent) => ctx.progress(percent));`;
    if (runIn !== 'inline') f.handler('job', source, { runIn });
    else f.registry.register('job', { ...((await import(f.module(source).href)) as Handler) });
    await f.done(await f.enqueue('job'));
    expect(about('progress')).toEqual([]);
  },
);

it('warns once per type if a request returns a cancelled or dead job', async () => {
  f.registry.register('pay', () => Promise.reject(new DiscardJob('declined')));
  const [remind, pay] = [
    { type: 'remind', id: 'secret' },
    { type: 'pay', dedupeKey: 'secret' },
  ];
  await producer.cancel((await producer.enqueue(remind)).id);
  await f.inState((await producer.enqueue(pay)).id, 'dead');
  warnings = [];
  await producer.enqueue(remind);
  expect(warnings).toHaveLength(1);
  await producer.enqueueMany([remind, pay]);
  expect(warnings).toEqual([expect.stringContaining('a cancelled job'), expect.stringContaining('a dead job')]);
  expect(warnings.join()).not.toContain('secret');
});

it.each(['schedule:daily', 'report:daily'])('does not warn about a cancelled run of %s', async (name) => {
  const request = { type: 'report', id: `${name}:2030-01-01T00:00:00.000Z` };
  await producer.cancel((await producer.enqueue(request)).id);
  await producer.enqueue(request);
  expect(warnings).toEqual([]);
});

it('does not warn about a cancelled child of a repeated request', async () => {
  const request = { type: 'order', id: 'order', children: [{ type: 'ship', id: 'ship' }] };
  await producer.enqueue(request);
  await producer.cancel('ship');
  await producer.enqueue(request);
  expect(warnings).toEqual([]);
});

it.each([
  ['* 15 3 * * *', '0 15 3 * * *'],
  ['* * 3 * * *', '0 0 3 * * *'],
  ['* */2 * * *', '0 */2 * * *'],
  ...['* * * * MON', '* 9-17 * * *', '* */1 * * *', '0 * 3 * * *', '* 3 * * ? *', '@daily'].map((cron) => [cron, undefined]),
])('for %s, suggests %s', (cron, suggestion) => {
  expect(burstWarning('job', cron)?.split("'").at(-2)).toBe(suggestion);
});

it('warns once per type about schedules that run 60 times in a row', async () => {
  f.registry.register('digest', () => undefined, { schedules: { early: { cron: '* 3 1 1 *' }, late: { cron: '* 4 1 1 *' } } });
  for (let i = 0; i < 110; i++) await producer.schedules.put(`secret-${i}`, { type: 'poll', cron: `* ${i % 3} 1 1 *` });
  await producer.schedules.put('other', { type: 'sync', cron: '* 3 1 1 *' });
  expect(about('60 times').map((line) => line.split("'")[1])).toEqual(['digest', 'poll', 'sync']);
  expect(warnings.join()).not.toContain('secret');
});
