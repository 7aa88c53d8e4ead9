/// <reference lib="esnext.temporal" />
import type { WorkflowContext } from '../../handler/durable-context.js';
import type { WaitTime } from '../../job/instant.js';
import { silentLog } from '../../logging/log.js';
import { createTestQueue, type TestQueue } from '../../testing/create-test-queue.js';

const DAY = 86_400_000;
/** Summer time starts on 31 March. */
const START = Temporal.ZonedDateTime.from('2030-03-20T09:00[Europe/Berlin]');
const END = START.add({ days: 14 });

let queue: TestQueue;
afterEach(() => queue.close());

async function start(handler: (ctx: WorkflowContext) => unknown): Promise<string> {
  queue = await createTestQueue({
    startAt: START,
    log: silentLog,
    maxAttempts: 1,
    handlers: { main: (_job, ctx) => handler(ctx), child: () => null, other: () => null },
  });
  const { id } = await queue.enqueue({ type: 'main' });
  await queue.drain();
  return id;
}

it.each<[string, WaitTime, number]>([
  ['a ZonedDateTime', END, END.epochMilliseconds],
  ['an Instant', END.toInstant(), END.epochMilliseconds],
  ['a Date', new Date(END.epochMilliseconds), END.epochMilliseconds],
  ['an ISO string', '2030-04-03T09:00:00+02:00', END.epochMilliseconds],
  ['the JSON of a ZonedDateTime', END.toJSON(), END.epochMilliseconds],
  ['a Duration, whose days have 24 hours', Temporal.Duration.from({ weeks: 2 }), START.epochMilliseconds + 14 * DAY],
  ['a Duration of a month', Temporal.Duration.from({ months: 1 }), START.epochMilliseconds + 31 * DAY],
  ['a negative Duration', Temporal.Duration.from({ days: -1 }), START.epochMilliseconds],
  ['a time in the past', START.subtract({ days: 1 }), START.epochMilliseconds],
])('a sleep takes %s', async (_, time, finishedAt) => {
  const id = await start((ctx) => ctx.sleep('trial', time));
  expect(await queue.runToCompletion(id)).toMatchObject({ state: 'done', finishedAt });
});

it.each<[string, unknown]>([
  ['is an invalid Date', new Date('soon')],
  ['looks like seconds', new Date(END.epochMilliseconds / 1000)],
  ["must include a time zone, such as '2030-04-03T09:00Z'", '2030-04-03T09:00[Europe/Berlin]'],
  ['is not a valid date', '2030-02-31T09:00Z'],
  ['must be milliseconds, a Temporal.Duration, a Date', END.toPlainDate()],
  ['must be milliseconds, a Temporal.Duration, a Date', '5000'],
  ['must be milliseconds, a Temporal.Duration, a Date', null],
  ['100 years', new Date('9999-01-01')],
])('a sleep rejects a time with "%s"', async (problem, time) => {
  const id = await start((ctx) => ctx.sleep('trial', time as WaitTime));
  expect((await queue.runToCompletion(id)).error?.message).toMatch(new RegExp(`time: .*${RegExp.escape(problem)}`));
});

it('a deadline that has passed beats a signal that was stored after it', async () => {
  const id = await start(async (ctx) => {
    await ctx.sleep('late', 20 * DAY);
    return (await ctx.race([ctx.waitForSignal('cancelled'), ctx.sleep('trial', END)])).name;
  });
  await queue.advance(END.add({ hours: 1 }));
  await queue.signal(id, 'cancelled');
  expect((await queue.runToCompletion(id)).result).toBe('trial');
});

it('an operator can postpone a sleep until a time, and stop it', async () => {
  const id = await start((ctx) => ctx.sleep('trial', END));
  await queue.update(id, { runAt: END.add({ days: 7 }) });
  await queue.advance(Temporal.Duration.from({ days: 15 }));
  expect((await queue.get(id))!.state).toBe('delayed');
  await queue.runNow(id);
  expect(await queue.runToCompletion(id)).toMatchObject({ state: 'done', finishedAt: START.epochMilliseconds + 15 * DAY });
});

it("requests, children, filters and schedules take Temporal's times", async () => {
  await start((ctx) => ctx.children('later', [{ type: 'child', runAt: END }]));
  await queue.enqueue({ type: 'other', runAt: END.toInstant() });
  const { jobs } = await queue.search({ createdFrom: START, createdBefore: END.toInstant() });
  expect(jobs.filter(({ type }) => type !== 'main').map(({ runAt }) => runAt)).toEqual(Array(2).fill(END.epochMilliseconds));
  expect(await queue.schedules.put('daily', { type: 'other', everyMs: DAY, startAt: END })).toMatchObject({
    nextAt: END.epochMilliseconds,
  });
  await expect(queue.advance(START.subtract({ hours: 1 }))).rejects.toThrow("time: is before the clock's time");
});
