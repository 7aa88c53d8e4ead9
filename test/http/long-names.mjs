// An application for the layout test. Given a filler, it has a job in each situation, and pads every name to the longest valid length.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { createQueue, defineJob } from 'orchd';
import { createHandler } from 'orchd/http';

const [filler = ''] = process.argv.slice(2);
const long = (start, length = 128) => start.padEnd(length, filler);
const [QUEUE, IDLE_QUEUE, TYPE, GROUP] = [long('mail', 64), long('idle', 64), long('send'), long('tenant', 255)];
const HOUR = 3_600_000;

const handlers = [
  defineJob(TYPE, { queue: QUEUE, maxAttempts: 1, backoff: { delayMs: HOUR } }).handler(async ({ payload }, ctx) => {
    const child = (delayMs) => ctx.children(long('pages', 255), [{ type: TYPE, payload: { does: 'dead' }, delayMs }]);
    await ctx.step(long('charge', 255), () => long('receipt'));
    if (payload.does === 'running') await once(process, 'disconnect');
    if (payload.does === 'signal') await ctx.waitForSignal(long('approval'), { timeoutMs: HOUR });
    if (payload.does === 'race')
      await ctx.race([ctx.waitForSignal(long('yes')), ctx.waitForSignal(long('no')), ctx.sleep(long('deadline', 255), HOUR)]);
    if (payload.does === 'parent') await child(HOUR);
    if (payload.does === 'orphan') await child(0);
    if (payload.does === 'dead' || payload.does === 'orphan') throw new Error(`503 from ${long('https', 300)}`);
    return payload;
  }),
  defineJob('SendInvoiceReminder', { queue: QUEUE }).handler(() => null),
  defineJob(long('undo'), { queue: QUEUE, maxAttempts: 1 }).handler(() => Promise.reject(new Error('declined')), {
    cancelOnFailure: true,
    onCancel: ({ payload: hangs }) => hangs && once(process, 'disconnect'),
  }),
];

async function fill(queue) {
  const request = (does) => ({
    type: TYPE,
    payload: { does, [long('field')]: long('value') },
    meta: { [long('order', 64)]: GROUP },
  });
  const group = { key: GROUP, limit: 1, keepSlot: true };
  await queue.pause(IDLE_QUEUE);
  await queue.overrideGroup(QUEUE, GROUP, { limit: 1, rate: { jobs: 10_000, perMs: 60_000 } });
  await queue.enqueueMany([
    ...Array.from({ length: 60 }, (_, i) => ({ ...request('dead'), maxAttempts: i < 54 ? 1 : 2 })),
    ...['done', 'dead', 'signal', 'race', 'parent', 'orphan'].map((id) => ({ ...request(id), id: long(id) })),
    ...['running', 'parked'].map((id) => ({ ...request(id), id: long(id), group })),
    ...['undone', 'cleaning'].map((id) => ({ type: long('undo'), id: long(id), payload: id === 'cleaning' })),
    { type: TYPE, queue: IDLE_QUEUE },
    { type: 'SendInvoiceReminder' },
  ]);
  await queue.schedules.put(long('nightly', 94), {
    type: TYPE,
    payload: {},
    cron: '0 3 * * *',
    timeZone: 'America/Argentina/Buenos_Aires',
  });
  await queue.schedules.put('InvoiceReminders', {
    type: TYPE,
    payload: {},
    cron: `${Array.from({ length: 30 }, (_, i) => 2 * i).join()} 3 1,8,15,22 JAN,APR,JUL,OCT *`,
  });
  while ((await queue.get(long('orphan'))).state !== 'dead') await setTimeout(20);
}

const queue = await createQueue({
  storage: 'memory',
  log: { debug() {}, warn() {}, error() {} },
  handlers,
  queues: { [QUEUE]: 4, [IDLE_QUEUE]: 1 },
});
if (filler) await fill(queue);
const api = await createHandler(queue, { identify: () => ({ name: long('ada', 64), scopes: ['read', 'enqueue', 'operate'] }) });
const server = createServer(api.node).listen(0, '127.0.0.1', () => process.send(`http://127.0.0.1:${server.address().port}`));
process.on('disconnect', () => process.exit());
